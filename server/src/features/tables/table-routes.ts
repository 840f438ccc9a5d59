import { settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import { tableSettingsOf } from '@robustmq/core/internal/settings';
import { refuseIfProtected } from '@robustmq/core/internal/topics';
import type { TableDescription } from '@robustmq/tables';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { type ByName, documented } from '../../admin/openapi.ts';
import { parseLimit } from '../../admin/query.ts';
import { TABLES } from './paths.ts';
import {
  findTable,
  type NamedTable,
  type TablePage,
  tablePage,
  tablesOf,
  tablesOfTopic,
  unknownTable,
  visibleTables,
  withName,
} from './table-lookup.ts';
import { duckDbQuery } from './table-query.ts';

export interface TableJson extends NamedTable {
  readonly lag?: number;
}

export type TablesJson = TablePage<TableJson>;

export interface TableDescriptionJson extends Pick<NamedTable, 'name'>, TableDescription {
  /** Statements for DuckDB. Absent while the table has no files. */
  readonly query?: string;
}

export interface DroppedTableJson {
  readonly dropped: string;
  /** The topic still has the setting, so a new table begins at the start of its log. */
  readonly isRebuilt: boolean;
  /** An upper bound of the rows whose records the log no longer has. Absent if there are none. */
  readonly rowsNotInLog?: number;
}

const MAX_LIMIT = 1000;
const LAGS_AT_ONCE = 16;
const LAG_TIMEOUT_MS = 3000;
const NEW_TABLE_TIMEOUT_MS = 10_000;
const NEW_TABLE_POLL_MS = 250;

export function tableRoutes(app: FastifyInstance, context: AdminContext): void {
  app.get<{ Querystring: { search?: string; after?: string; limit?: string } }>(
    TABLES,
    documented({
      summary: 'Iceberg tables with their lag, including the kept tables of deleted topics',
      query: {
        search: 'Substring of a name, in any case',
        after: 'The value of `next` in the previous page',
        limit: `1 to ${MAX_LIMIT}; default 100`,
      },
      responses: { 200: 'a page of tables', 400: 'error' },
    }),
    async (request): Promise<TablesJson> => {
      const { search = '', after = '', limit = '100' } = request.query;
      const text = search.toLowerCase();
      const matching = visibleTables(request, context).filter(({ name }) => name.toLowerCase().includes(text));
      const page = tablePage(matching, after, parseLimit(limit, MAX_LIMIT));
      return { ...page, tables: await withLags(context, page.tables) };
    },
  );

  app.get<ByName>(
    `${TABLES}/:name`,
    documented({
      summary: 'One table with its columns, the lag of each shard and a query for DuckDB',
      responses: { 200: 'the table', 404: 'error' },
    }),
    async (request): Promise<TableDescriptionJson> => {
      await waitForNewTable(request, context);
      const { id, name } = findTable(request, context, 'describe', request.params.name);
      const table = await tablesOf(context)?.describe(id);
      if (table === undefined) throw unknownTable(name);
      const { location, state, readerConfig, metadataFile } = table;
      const isReadable = location !== undefined && state !== 'dropping';
      return { ...withName(table), ...(isReadable && { query: duckDbQuery(location, readerConfig, metadataFile) }) };
    },
  );

  app.delete<ByName>(
    `${TABLES}/:name`,
    documented({
      summary: 'Drops a table and deletes its files. An active table is then rebuilt from the start of the log',
      responses: { 202: 'the files are being deleted', 404: 'error' },
    }),
    async (request, reply): Promise<DroppedTableJson> => {
      const table = findTable(request, context, 'delete', request.params.name);
      const { id, name, state, topicId } = table;
      refuseIfProtected(context.storage().topicById(topicId), 'its table cannot be dropped');
      const rowsNotInLog = await countRowsNotInLog(context, table);
      await tablesOf(context)?.drop(id);
      reply.code(202);
      return { dropped: name, isRebuilt: state === 'active', ...(rowsNotInLog > 0 && { rowsNotInLog }) };
    },
  );
}

/** A node or a store that does not answer must not hold up a drop, so all rows then count. */
async function countRowsNotInLog(context: AdminContext, { id, rows }: NamedTable): Promise<number> {
  const described = tablesOf(context)?.describe(id);
  if (described === undefined || !(await settlesWithin(context.clock, LAG_TIMEOUT_MS, described))) return rows;
  return (await described)?.rowsNotInLog ?? rows;
}

/** A table appears a moment after its topic gets the setting, and a script may ask for it at once. */
async function waitForNewTable(request: FastifyRequest<ByName>, context: AdminContext): Promise<void> {
  const { name } = request.params;
  const until = context.clock.monotonic() + NEW_TABLE_TIMEOUT_MS;
  while (mayDo(request, 'describe', { type: 'topic', name }) && isBeingCreated(context, name)) {
    if (context.signal.aborted || context.clock.monotonic() >= until) return;
    await sleep(context, NEW_TABLE_POLL_MS);
  }
}

function isBeingCreated(context: AdminContext, name: string): boolean {
  const topic = context.storage().topic(name);
  const settings = topic && tableSettingsOf(topic.settings);
  if (topic === undefined || settings === undefined) return false;
  const table = tablesOfTopic(context, topic).find(({ store }) => store === settings.to);
  return table?.location === undefined && table?.problem === undefined;
}

/** A node that does not answer must not hold up the list, so lags that are not known in time are left out. */
async function withLags(context: AdminContext, page: readonly NamedTable[]): Promise<TableJson[]> {
  const lags = new Map<string, { lag: number }>();
  const waiting = page.filter(({ state }) => state === 'active');
  const readLags = async (): Promise<void> => {
    for (let table = waiting.shift(); table !== undefined; table = waiting.shift()) {
      const lag = await tablesOf(context)?.lag(table.id);
      if (lag !== undefined) lags.set(table.id, { lag });
    }
  };
  await settlesWithin(
    context.clock,
    LAG_TIMEOUT_MS,
    Promise.allSettled(Array.from({ length: LAGS_AT_ONCE }, readLags)),
  );
  waiting.length = 0;
  return page.map((table) => ({ ...table, ...lags.get(table.id) }));
}

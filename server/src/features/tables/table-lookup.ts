/** Names, lists and finds tables for the routes. A table has the permissions of its topic's name. */
import { type Operation, RobustError, type Topic } from '@robustmq/core';
import { tableSettingsOf } from '@robustmq/core/internal/settings';
import type { TableSummary, Tables } from '@robustmq/tables';
import type { FastifyRequest } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { notReady } from '../../admin/errors.ts';
import { compareText } from '../../admin/sorted-page.ts';

export class TableService {
  /** Undefined until the cluster has a table. */
  tables: Tables | undefined;
}

export interface NamedTable extends TableSummary {
  /** The topic's name for an active table, otherwise `TOPIC@ID`. */
  readonly name: string;
}

export interface TablePage<Table = NamedTable> {
  readonly tables: readonly Table[];
  /** The name after which the next page begins. Absent on the last page. */
  readonly next?: string;
}

/** Not allowed in a topic's name, so no topic can take the name of a kept table. */
const ID_SEPARATOR = '@';
const MAX_NAMES_IN_HINT = 5;

/**
 * Undefined if the cluster has no tables.
 * @throws NODE_STARTING
 */
export function tablesOf(context: AdminContext): Tables | undefined {
  const tables = context.services.get(TableService).tables;
  if (tables === undefined && context.readiness.phase === 'starting') throw notReady();
  return tables;
}

export function withName<Table extends TableSummary>(table: Table): Table & NamedTable {
  return { ...table, name: table.state === 'active' ? table.topic : permanentName(table) };
}

/** The tables that the caller may describe, in order of name. */
export function visibleTables(request: FastifyRequest, context: AdminContext): NamedTable[] {
  return (tablesOf(context)?.list() ?? [])
    .filter(({ topic }) => mayDo(request, 'describe', { type: 'topic', name: topic }))
    .map(withName)
    .sort((a, b) => compareText(a.name, b.name));
}

export function tablePage(sorted: readonly NamedTable[], after: string, limit: number): TablePage {
  const rest = sorted.filter(({ name }) => name > after);
  const next = rest.length > limit ? rest[limit - 1]?.name : undefined;
  return { tables: rest.slice(0, limit), ...(next !== undefined && { next }) };
}

/** A topic has a table in each store that its setting has named. */
export function tablesOfTopic(context: AdminContext, { id, name }: Topic): NamedTable[] {
  return (context.services.get(TableService).tables?.list(name) ?? [])
    .filter(({ topicId }) => topicId === id)
    .map(withName);
}

/** The tables with files that remain of the deleted topics with this name. */
export function keptTables(context: AdminContext, name: string): string[] {
  const tables = tablesOf(context)?.list(name) ?? [];
  return tables.filter(({ state, location }) => state !== 'dropping' && location !== undefined).map(permanentName);
}

/**
 * Checks the permission first, so that a refusal does not reveal whether the table exists.
 * @throws NOT_AUTHORIZED, TABLE_UNKNOWN
 */
export function findTable(
  request: FastifyRequest,
  context: AdminContext,
  operation: Operation,
  name: string,
): NamedTable {
  const [topic = ''] = name.split(ID_SEPARATOR);
  allow(request, operation, topic);
  const related = (tablesOf(context)?.list(topic) ?? []).map(withName);
  const [table, another] = related.filter((each) =>
    name === topic ? matchesTopicName(context, each) : permanentName(each) === name,
  );
  if (table === undefined || another !== undefined) throw unknownTable(name, related);
  return table;
}

export function unknownTable(name: string, related: readonly NamedTable[] = []): RobustError {
  const names = related.slice(0, MAX_NAMES_IN_HINT).map((table) => table.name);
  return new RobustError('TABLE_UNKNOWN', `there is no table ${JSON.stringify(name)}`, {
    hint:
      names.length > 0
        ? `Did you mean ${names.join(' or ')}?`
        : 'List the tables with `robust-server table ls`, or add one with `robust-server topic alter TOPIC --table-to directory`',
  });
}

function permanentName({ topic, id }: TableSummary): string {
  return `${topic}${ID_SEPARATOR}${id.slice(-12)}`;
}

/** The topic's name also finds a kept table, until a new topic has the name or the topic writes to another store. */
function matchesTopicName(context: AdminContext, table: TableSummary): boolean {
  const topic = context.storage().topic(table.topic);
  if (topic === undefined) return true;
  return topic.id === table.topicId && (tableSettingsOf(topic.settings)?.to ?? table.store) === table.store;
}

export interface TopicTablesJson {
  /** Absent if the topic has no table. */
  readonly tables?: readonly NamedTable[];
}

import { tableSubjectOf } from '@robustmq/broker-common/internal/schemas';
import { isStorageError, type Meta, type Metrics, type Nodes } from '@robustmq/core';
import { type Problem, registerPools, settlesWithin } from '@robustmq/core/internal/runtime';
import { NO_TABLE, TABLE_CHUNKS_AT_ONCE, TABLE_HOLD, tableSettingsOf } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import { accountOf, rowsNotInLog, withRestMissed } from './accounting.ts';
import { type LogEnds, lagsOf, readLogEnds, totalLag } from './backlog.ts';
import { type TableContext, tableCounters } from './context.ts';
import { copyAtStop } from './copy-at-stop.ts';
import { metadataPath, TableFolder } from './folder.ts';
import { countSnapshots, type History, readHistory } from './history.ts';
import { HistoryCache } from './history-cache.ts';
import { uriOf } from './iceberg/location.ts';
import { tableMetadata } from './iceberg/metadata.ts';
import { deleteWhenCopied } from './last-copy.ts';
import { NameReuse } from './name-reuse.ts';
import type { IcebergType } from './schema.ts';
import { Slots } from './slots.ts';
import type { TableStore } from './store.ts';
import { KEPT_METADATA } from './superseded.ts';
import { keyOf, type TableHead, type TableRow } from './table-row.ts';
import { type StoredTable, TableRows } from './table-rows.ts';
import type { LoadedTable, StopPlan, TableDescription, TableProgress, TableSummary, Tables } from './tables.ts';
import { TopicFence } from './topic-fence.ts';
import { sourceOf, Writers } from './writers.ts';

export interface NodeTablesOptions
  extends Omit<TableContext, 'rows' | 'slots' | 'histories' | 'format' | 'counters' | 'signal'> {
  readonly nodeId: number;
  readonly nodes?: Nodes | undefined;
  readonly meta: Meta;
  readonly metrics: Metrics;
}

/** A store that hangs must not hold up the node's shutdown. An interrupted commit only leaves orphans. */
const CLOSE_TIMEOUT_MS = 1000;

export class NodeTables implements Tables {
  readonly #stopping = new AbortController();
  readonly #context: TableContext;
  readonly #nodeId: number;
  readonly #writers: Writers;

  private constructor(options: NodeTablesOptions, rows: TableRows) {
    const { signal } = this.#stopping;
    this.#context = {
      ...options,
      rows,
      signal,
      slots: new Slots(),
      histories: new HistoryCache(),
      counters: tableCounters(options.metrics),
    };
    const { slots, chunkBytes } = this.#context;
    // each running chunk counts in full: its records, and the files made from them
    const bytesOf = (chunks: number): number => 2 * chunkBytes * chunks;
    registerPools(options.metrics, 'tables', {
      chunks: { limit: bytesOf(TABLE_CHUNKS_AT_ONCE), used: () => bytesOf(slots.runningChunks) },
    });
    this.#nodeId = options.nodeId;
    this.#writers = new Writers(this.#context, options.nodeId);
    const fence = new TopicFence(this.#context, options.nodeId, options.nodes);
    const reuse = new NameReuse(this.#context);
    servicesOf(options.storage).holds.register(TABLE_HOLD, {
      beforeCreate: (name) => reuse.prepare(name),
      deleteWhenRead: (topic, remove) => deleteWhenCopied(this.#context, this.#writers, fence, topic, remove),
      from: ({ id, settings }, shard) => {
        const head = rows.head(keyOf({ topicId: id, store: tableSettingsOf(settings)?.to ?? NO_TABLE }));
        return head?.isDropping ? 0 : (head?.next[shard] ?? 0);
      },
    });
  }

  static async open(options: NodeTablesOptions): Promise<NodeTables> {
    return new NodeTables(options, await TableRows.open(options));
  }

  list(topic?: string): TableSummary[] {
    const { rows } = this.#context;
    const heads = topic === undefined ? rows.heads() : rows.headsByTopic(topic);
    const summaries = [...heads].map((head) => this.#summaryOf(this.#withFinalCounts(head)));
    return summaries.sort((a, b) => (`${a.topic} ${a.id}` < `${b.topic} ${b.id}` ? -1 : 1));
  }

  async lag(tableId: string): Promise<number | undefined> {
    const head = this.#context.rows.headById(tableId);
    return head && knownLag(await this.#endsOf(head), head);
  }

  async describe(tableId: string): Promise<TableDescription | undefined> {
    const stored = await this.#read(tableId);
    if (stored === undefined) return undefined;
    const row = this.#withFinalCounts(stored.row);
    const ends = await this.#endsOf(row);
    const topic = this.#context.storage.topicById(row.topicId);
    const logEnds = ends ?? (topic && (await readLogEnds(this.#context, topic)));
    const [lag, lags] = [knownLag(ends, row), ends === undefined ? [] : lagsOf(ends, row.next)];
    const shards = ends === undefined ? Object.keys(row.next).map(Number) : [...lags.keys()];
    return {
      ...this.#summaryOf(row),
      ...(lag !== undefined && { lag }),
      columns: row.columns.schema.fields.map(({ name, type }) => ({ name, type: typeText(type) })),
      shards: shards.map((shard) => ({
        shard,
        next: row.next[shard] ?? 0,
        ...(lags[shard] !== undefined && { lag: lags[shard] }),
      })),
      snapshots: countSnapshots(row),
      subject: topic && tableSubjectOf(topic),
      undecoded: row.undecoded,
      ambiguous: row.ambiguous ?? 0,
      missed: row.missed,
      ...accountOf(row),
      rowsNotInLog: rowsNotInLog(row, topic, logEnds),
      ...(row.isSuperseded && { metadataFile: KEPT_METADATA }),
      readerConfig: await this.#readerConfig(row),
    };
  }

  async load(tableId: string): Promise<LoadedTable | undefined> {
    const row = (await this.#read(tableId))?.row;
    if (row === undefined || row.version === 0 || row.isDropping) return undefined;
    return {
      metadataLocation: `${uriOf(row)}/${metadataPath(row.version)}`,
      metadata: tableMetadata(row, await this.#historyOf(row)),
      readerConfig: await this.#readerConfig(row),
    };
  }

  async drop(tableId: string): Promise<void> {
    const { rows } = this.#context;
    const head = rows.headById(tableId);
    if (head === undefined) return;
    await rows.update(keyOf(head), (row) =>
      row.id !== tableId || row.isDropping ? undefined : { ...row, isDropping: true },
    );
  }

  warnings(): Problem[] {
    return this.#writers.warnings();
  }

  progress(): TableProgress[] {
    return this.#writers.progress();
  }

  catchUp(plan: StopPlan): Promise<void> {
    return copyAtStop(this.#context, this.#writers, this.#nodeId, plan);
  }

  async close(): Promise<void> {
    const { clock, encoder, rows } = this.#context;
    this.#stopping.abort();
    await settlesWithin(clock, CLOSE_TIMEOUT_MS, Promise.all([this.#writers.stopped(), encoder.close(), rows.close()]));
  }

  async #read(tableId: string): Promise<StoredTable | undefined> {
    const head = this.#context.rows.headById(tableId);
    const stored = head && (await this.#context.rows.read(keyOf(head)));
    return stored?.row.id === tableId ? stored : undefined;
  }

  #withFinalCounts<Row extends TableHead>(row: Row): Row {
    const isDeleted = this.#context.storage.topicById(row.topicId) === undefined;
    return isDeleted && row.rangesAtDeletion ? withRestMissed(row, row.rangesAtDeletion) : row;
  }

  async #endsOf(head: TableHead): Promise<LogEnds | undefined> {
    const source = head.isDropping ? undefined : sourceOf(this.#context.storage, head);
    return source && (await readLogEnds(this.#context, source.topic));
  }

  async #historyOf(row: TableRow): Promise<History> {
    const { histories, signal } = this.#context;
    const store = await this.#storeOf(row);
    return await readHistory(histories, store && new TableFolder(store, row, signal), row);
  }

  async #readerConfig(head: TableHead): Promise<LoadedTable['readerConfig']> {
    return (await this.#storeOf(head))?.readerConfig ?? {};
  }

  /** Undefined if the store is not configured on this node. The table's files may still be readable. */
  async #storeOf({ store, topic }: TableHead): Promise<TableStore | undefined> {
    try {
      return await this.#context.stores(store, topic);
    } catch (error) {
      if (isStorageError(error, 'ENGINE_UNKNOWN') || isStorageError(error, 'NOT_SUPPORTED')) return undefined;
      throw error;
    }
  }

  #summaryOf(head: TableHead): TableSummary {
    const { id, topic, topicId, store, folder, location, totals, committedAt, problem } = head;
    const state = sourceOf(this.#context.storage, head) === undefined ? 'kept' : 'active';
    return {
      id,
      topic,
      topicId,
      state: head.isDropping ? 'dropping' : state,
      store,
      ...(head.version > 0 && { folder, location }),
      ...totals,
      ...(head.missed > 0 && { missed: head.missed }),
      ...(committedAt !== undefined && { committedAt }),
      ...(problem !== undefined && { problem }),
    };
  }
}

function knownLag(ends: LogEnds | undefined, { next }: TableHead): number | undefined {
  return ends === undefined || ends.failure !== undefined ? undefined : totalLag(ends, next);
}

function typeText(type: IcebergType): string {
  if (typeof type === 'string') return type;
  if (type.type === 'list') return `list<${typeText(type.element)}>`;
  if (type.type === 'map') return `map<${type.key}, ${typeText(type.value)}>`;
  return `struct<${type.fields.map((field) => `${field.name}: ${typeText(field.type)}`).join(', ')}>`;
}

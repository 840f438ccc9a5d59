import { type BrokerContext, type Meta, type MetaGuard, StorageError } from '@robustmq/core';
import { type FollowedRows, HeadRow, META_LIMITS, RetryingMeta, rowCodec } from '@robustmq/core/internal/meta';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { CONSISTENT_HASH, type Entry, type KeptQueue, keptKeyOf, keyOf, type TtlHistoryEntry } from './entries.ts';

export interface Change {
  /** Keys of rows that must still be as this node knows them: at the same revision, or absent. */
  readonly unchanged?: readonly string[];
  readonly puts?: readonly (readonly [key: string, entry: Entry])[];
  readonly deletes?: readonly string[];
  readonly clusterName?: string;
  readonly keeps?: KeptQueue;
}

/**
 * The key of the head row. Every change writes this row, so its revision shows how far a node has caught up. It sorts
 * before all entries, so a listing includes every change up to the head row's revision.
 */
export const HEAD_KEY = '0';
export const MAX_DELETES_PER_COMMIT: number = META_LIMITS.operations - 8;
const CLUSTER_NAME_KEY = '-cluster-name';
const TIMEOUT_MS = 15_000;

/**
 * Limits, policies, consistent-hash exchanges, TTL histories, kept queues and the cluster's name are stored inside a
 * row of the kind `head`. Other entries are rows of their own.
 */
type Row =
  | Entry
  | {
      readonly kind: 'head';
      readonly entry?: Entry;
      readonly ttlHistory?: TtlHistoryEntry;
      readonly clusterName?: string;
      readonly kept?: KeptQueue;
    };

const codec = rowCodec<Row>('a', 1, (json) => {
  if (typeof json.kind !== 'string') throw new Error('a field is missing');
  const row = json as unknown as Row; // written by `commit`
  if (row.kind !== 'queue' || row.deadLetterUser === undefined) return row;
  // earlier releases stored no grant
  return { ...row, deadLetterUser: { grant: {}, ...row.deadLetterUser } };
});
const HEAD_ROW = { key: HEAD_KEY, value: codec.encode({ kind: 'head' }) };

type Dependencies = Pick<BrokerContext, 'clock' | 'random' | 'logger'>;

/**
 * The entries stored in Meta, which outlive connections. Every node applies them only from the watch, even its own
 * changes, so all nodes see the same order.
 */
export class TopologyRows {
  /** By key. */
  readonly kept: Map<string, KeptQueue> = new Map();
  readonly #deps: Dependencies;
  readonly #meta: RetryingMeta;
  readonly #head: HeadRow;
  #rows: FollowedRows<Row> | undefined;

  constructor(meta: Meta, deps: Dependencies) {
    this.#deps = deps;
    this.#meta = new RetryingMeta(meta, deps.clock);
    const read = () => this.#withTimeout(this.#meta.get(HEAD_KEY));
    this.#head = new HeadRow({ key: HEAD_KEY, clock: deps.clock, timeoutMs: TIMEOUT_MS, read });
  }

  async follow(meta: Meta, took: (key: string, entry: Entry | undefined) => void): Promise<void> {
    const { clock, random, logger } = this.#deps;
    this.#rows = await this.#head.follow({
      meta,
      prefix: '',
      codec,
      clock,
      random,
      logger,
      took: (key, known) => {
        if (known?.row.kind === 'head' && known.row.kept !== undefined) this.kept.set(key, known.row.kept);
        else this.kept.delete(key);
        if (key !== HEAD_KEY) took(key, entryOf(known?.row));
      },
    });
  }

  get revision(): number {
    return this.#head.revision;
  }

  get clusterName(): string | undefined {
    const row = this.#rows?.get(CLUSTER_NAME_KEY);
    return row?.kind === 'head' ? row.clusterName : undefined;
  }

  get(key: string): Entry | undefined {
    return entryOf(this.#rows?.get(key));
  }

  /** True if a listing in progress has delivered this row, but possibly not yet the rows it refers to. */
  isAhead(key: string): boolean {
    return (this.#rows?.revisionOf(key) ?? 0) > this.#head.revision;
  }

  *entries(): IterableIterator<[string, Entry]> {
    for (const [key, row] of this.#rows?.entries() ?? []) {
      const entry = entryOf(row);
      if (entry !== undefined) yield [key, entry];
    }
  }

  /**
   * The ids of all queues in Meta, including those being created or deleted, and kept ones. Catches up with Meta first.
   * @throws META_UNAVAILABLE, also if this object is closed
   */
  async readQueueIds(): Promise<ReadonlySet<string>> {
    if (!(await this.#head.catchUp())) throw metaTimeoutError();
    const ids = new Set<string>();
    await new Pace(this.#deps.clock).map(this.entries(), ([, row]) => row.kind === 'queue' && ids.add(row.id));
    for (const { queue } of this.kept.values()) ids.add(queue.id);
    if (this.#head.isClosed) throw metaTimeoutError();
    return ids;
  }

  /**
   * @returns whether the change was committed. Either way this node has caught up with it, or with the conflicting
   * change.
   * @throws META_UNAVAILABLE
   */
  async commit({ unchanged = [], puts: entries = [], deletes = [], clusterName, keeps }: Change): Promise<boolean> {
    const guards = unchanged.map((key): MetaGuard => ({ key, revision: this.#rows?.revisionOf(key) ?? 0 }));
    const puts = [HEAD_ROW, ...entries.map(([key, entry]) => ({ key, value: codec.encode(rowOf(entry)) }))];
    if (clusterName !== undefined)
      puts.push({ key: CLUSTER_NAME_KEY, value: codec.encode({ kind: 'head', clusterName }) });
    if (keeps !== undefined) {
      const key = keptKeyOf(keyOf('queue', keeps.queue.vhost, keeps.queue.name));
      puts.push({ key, value: codec.encode({ kind: 'head', kept: keeps }) });
    }
    const result = await this.#withTimeout(this.#meta.commit({ id: this.#deps.random.uuid(), guards, puts, deletes }));
    await (result.ok ? this.reach(result.revision) : this.catchUp());
    return result.ok;
  }

  /** Resolves when this node knows everything that was committed before the call. */
  async catchUp(): Promise<void> {
    if (!(await this.#head.catchUp()) && !this.#head.isClosed) throw metaTimeoutError();
  }

  async reach(revision: number): Promise<void> {
    if (!(await this.#head.reach(revision)) && !this.#head.isClosed) throw metaTimeoutError();
  }

  async close(): Promise<void> {
    this.#meta.close();
    await this.#rows?.close();
    this.#head.close();
  }

  async #withTimeout<T>(work: Promise<T>): Promise<T> {
    if (!(await settlesWithin(this.#deps.clock, TIMEOUT_MS, work))) throw metaTimeoutError();
    return work;
  }
}

function rowOf(entry: Entry): Row {
  if (entry.kind === 'ttl-history') return { kind: 'head', ttlHistory: entry };
  const isWrapped =
    entry.kind === 'limit' || entry.kind === 'policy' || ('routing' in entry && entry.routing === CONSISTENT_HASH);
  return isWrapped ? { kind: 'head', entry } : entry;
}

function entryOf(row: Row | undefined): Entry | undefined {
  return row?.kind === 'head' ? (row.entry ?? row.ttlHistory) : row;
}

function metaTimeoutError(): StorageError {
  return new StorageError('META_UNAVAILABLE', 'the cluster metadata service did not respond in time');
}

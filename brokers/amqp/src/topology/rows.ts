import {
  type BrokerContext,
  FollowedRows,
  META_LIMITS,
  type Meta,
  type MetaGuard,
  RetryingMeta,
  rowCodec,
  StorageError,
} from '@robustmq/core';
import type { Entry } from './entries.ts';

export interface Change {
  /** Keys of rows that must still be as this node knows them: at the same revision, or absent. */
  readonly unchanged?: readonly string[];
  readonly puts?: readonly (readonly [key: string, entry: Entry])[];
  readonly deletes?: readonly string[];
}

/**
 * Written by every change, so that its revision shows how far a node has caught up. It sorts first, so a listing
 * includes everything older than the head it saw.
 */
export const HEAD = '0';
export const MAX_DELETES_PER_COMMIT: number = META_LIMITS.operations - 8;
const TIMEOUT_MS = 15_000;

type Row = Entry | { readonly kind: 'head' };

const codec = rowCodec<Row>('a', 1, (json) => {
  if (typeof json['kind'] !== 'string') throw new Error('a field is missing');
  return json as unknown as Row; // written by `commit`
});
const HEAD_ROW = { key: HEAD, value: codec.encode({ kind: 'head' }) };

type World = Pick<BrokerContext, 'clock' | 'random' | 'logger'>;

/**
 * The entries stored in Meta, which outlive connections. Every node applies them only from the watch, even its own
 * changes, so all nodes see the same order.
 */
export class TopologyRows {
  readonly #world: World;
  readonly #meta: RetryingMeta;
  readonly #waiting = new Set<{ readonly revision: number; readonly resolve: () => void }>();
  #rows: FollowedRows<Row> | undefined;
  #reached = 0;
  /** The head read in flight, and the next one, shared by callers that arrived after the first was sent. */
  #reading: Promise<void> | undefined;
  #nextReading: Promise<void> | undefined;

  constructor(meta: Meta, world: World) {
    this.#world = world;
    this.#meta = new RetryingMeta(meta, world.clock);
  }

  async follow(meta: Meta, took: (key: string, entry: Entry | undefined) => void): Promise<void> {
    const { clock, random, logger } = this.#world;
    let head = 0;
    this.#rows = await FollowedRows.open({
      meta,
      prefix: '',
      codec,
      clock,
      random,
      logger,
      took: (key, known) => {
        if (known?.row.kind === 'head') head = known.revision;
        else took(key, known?.row);
      },
      changed: () => {
        this.#reached = head;
        for (const waiter of this.#waiting) if (waiter.revision <= head) waiter.resolve();
      },
    });
  }

  get reached(): number {
    return this.#reached;
  }

  get(key: string): Entry | undefined {
    const row = this.#rows?.get(key);
    return row?.kind === 'head' ? undefined : row;
  }

  /** True if a listing in progress has delivered this row, but possibly not yet the rows it refers to. */
  isAhead(key: string): boolean {
    return (this.#rows?.revisionOf(key) ?? 0) > this.#reached;
  }

  *entries(): IterableIterator<[string, Entry]> {
    for (const [key, row] of this.#rows?.entries() ?? []) if (row.kind !== 'head') yield [key, row];
  }

  /**
   * @returns whether the change was committed. Either way this node has caught up with it, or with the conflicting
   * change.
   * @throws META_UNAVAILABLE
   */
  async commit({ unchanged = [], puts: entries = [], deletes = [] }: Change): Promise<boolean> {
    const guards = unchanged.map((key): MetaGuard => ({ key, revision: this.#rows?.revisionOf(key) ?? 0 }));
    const puts = [HEAD_ROW, ...entries.map(([key, entry]) => ({ key, value: codec.encode(entry) }))];
    const result = await this.#withTimeout(this.#meta.commit({ id: this.#world.random.uuid(), guards, puts, deletes }));
    await (result.ok ? this.reach(result.revision) : this.catchUp());
    return result.ok;
  }

  /** Resolves when this node knows everything that was committed before the call. */
  catchUp(): Promise<void> {
    if (this.#reading === undefined) {
      this.#reading = this.#withTimeout(this.#meta.get(HEAD))
        .then((head) => this.reach(head?.revision ?? 0))
        .finally(() => (this.#reading = undefined));
      return this.#reading;
    }
    const again = (): Promise<void> => {
      this.#nextReading = undefined;
      return this.catchUp();
    };
    this.#nextReading ??= this.#reading.then(again, again);
    return this.#nextReading;
  }

  async reach(revision: number): Promise<void> {
    if (revision <= this.#reached) return;
    const waiter = { revision, resolve: () => {} };
    this.#waiting.add(waiter);
    try {
      await this.#withTimeout(new Promise<void>((resolve) => (waiter.resolve = resolve)));
    } finally {
      this.#waiting.delete(waiter);
    }
  }

  async close(): Promise<void> {
    this.#meta.close();
    await this.#rows?.close();
    for (const waiter of this.#waiting) waiter.resolve();
  }

  #withTimeout<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const timer = this.#world.clock.timer(TIMEOUT_MS, () =>
        reject(new StorageError('META_UNAVAILABLE', 'the metadata of the cluster does not answer')),
      );
      work.then(resolve, reject).finally(() => timer.cancel());
    });
  }
}

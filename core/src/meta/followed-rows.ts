import { sleep } from '../runtime/async/sleep.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';
import type { Clock, Logger, Random } from '../runtime/world.ts';
import { META_LIMITS, type Meta, type MetaGuard } from './port.ts';
import type { RowCodec } from './row.ts';
import { pagesOf } from './rows-of.ts';

/** Delay before a failed watch is restarted. */
const RETRY_DELAY_MS = 1000;
/** Maximum attempts of a change that conflicts with concurrent changes of the same row. */
const MAX_ATTEMPTS = 10;
/** Each row takes a guard and a put. */
const ROWS_PER_COMMIT = META_LIMITS.operations / 2;

export interface FollowedRowsOptions<Row> {
  readonly meta: Meta;
  readonly prefix: string;
  readonly codec: RowCodec<Row>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Called for each row that any node adds, changes or deletes (`undefined`). `key` excludes the prefix. */
  readonly took?: (key: string, known: FollowedRow<Row> | undefined) => void;
  /** Called once after each batch of changes. */
  readonly changed?: () => void;
}

export interface FollowedRow<Row> {
  readonly row: Row;
  readonly revision: number;
}

/**
 * An in-memory copy of the rows under one prefix of Meta, kept up to date by a watch. For small sets of rows that are
 * read on every request.
 */
export class FollowedRows<Row> {
  readonly #options: FollowedRowsOptions<Row>;
  readonly #rows = new Map<string, FollowedRow<Row>>();
  /** Rows deleted at a revision that the watch has not reached yet. It may still deliver their older values. */
  readonly #tombstones = new Map<string, number>();
  readonly #stop = new AbortController();
  #revision = 0;
  #following: Promise<void> = Promise.resolve();

  private constructor(options: FollowedRowsOptions<Row>) {
    this.#options = options;
  }

  static async open<Row>(options: FollowedRowsOptions<Row>): Promise<FollowedRows<Row>> {
    const rows = new FollowedRows(options);
    await rows.#list();
    rows.#following = rows.#follow();
    return rows;
  }

  get size(): number {
    return this.#rows.size;
  }

  /** The newest revision that the watch or a deletion by this node has reached. */
  get revision(): number {
    return [...this.#tombstones.values()].reduce((a, b) => Math.max(a, b), this.#revision);
  }

  /** @param key without the prefix */
  get(key: string): Row | undefined {
    return this.#rows.get(key)?.row;
  }

  /** The revision of the commit that wrote the row, or 0 if there is no row. Use it to guard a change. */
  revisionOf(key: string): number {
    return this.#rows.get(key)?.revision ?? 0;
  }

  *entries(): IterableIterator<[string, Row]> {
    for (const [key, { row }] of this.#rows) yield [key, row];
  }

  /**
   * Updates a row. The update is durable and visible on this node once the promise resolves. `change` receives the
   * current row and returns the new one, or `undefined` to delete it. It is called again after a conflict. It may call
   * `dependOn` with the key of another row, which must then still be as this node knows it.
   */
  async change(
    key: string,
    change: (row: Row | undefined, dependOn: (key: string) => void) => Row | undefined,
  ): Promise<Row | undefined> {
    const { meta, prefix, codec, random } = this.#options;
    const full = prefix + key;
    for (let tries = 0; tries < MAX_ATTEMPTS; tries++) {
      const found = await meta.get(full);
      const guards: MetaGuard[] = [{ key: full, revision: found?.revision ?? 0 }];
      const dependOn = (other: string): void =>
        void guards.push({ key: prefix + other, revision: this.revisionOf(other) });
      const row = change(found && codec.decode(found.value, full), dependOn);
      if (row === undefined && found === undefined) return undefined;
      const result = await meta.commit(
        row === undefined
          ? { id: random.uuid(), guards, deletes: [full] }
          : { id: random.uuid(), guards, puts: [{ key: full, value: codec.encode(row) }] },
      );
      if (!result.ok) continue;
      this.take(key, row, result.revision);
      this.#options.changed?.();
      return row;
    }
    throw new StorageError('META_UNAVAILABLE', `${full} could not be updated because of repeated concurrent changes`, {
      outcome: 'none',
    });
  }

  /**
   * Writes rows of up to 15 KiB, many per commit. Each is written only if it still has the given revision (0: no row).
   * If the call fails, some of them may have been written.
   * @returns the keys of the rows that had another revision
   */
  async putMany(rows: ReadonlyMap<string, FollowedRow<Row>>): Promise<Set<string>> {
    const { meta, prefix, codec, random } = this.#options;
    const conflicts = new Set<string>();
    const waiting = [...rows];
    while (waiting.length > 0) {
      const batch = waiting.splice(0, ROWS_PER_COMMIT);
      const result = await meta.commit({
        id: random.uuid(),
        guards: batch.map(([key, { revision }]) => ({ key: prefix + key, revision })),
        puts: batch.map(([key, { row }]) => ({ key: prefix + key, value: codec.encode(row) })),
      });
      if (result.ok) {
        for (const [key, { row }] of batch) this.take(key, row, result.revision);
        this.#options.changed?.();
        continue;
      }
      const failed = result.key.slice(prefix.length);
      conflicts.add(failed);
      waiting.unshift(...batch.filter(([key]) => key !== failed));
    }
    return conflicts;
  }

  /**
   * Applies a row that this node has written or deleted, without waiting for the watch. A revision that the watch has
   * passed is ignored: the watch has applied it, and may have applied a later deletion.
   */
  take(key: string, row: Row | undefined, revision: number): void {
    if (revision > this.#revision) this.#apply(key, row, revision);
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.#following;
  }

  /** Ignores a revision that is older than the row's. */
  #apply(key: string, row: Row | undefined, revision: number): void {
    const known = this.#rows.get(key);
    const last = known?.revision ?? this.#tombstones.get(key) ?? 0;
    if (last > revision || (last === revision && row !== undefined)) return;
    const { took } = this.#options;
    if (row !== undefined) {
      this.#rows.set(key, { row, revision });
      took?.(key, { row, revision });
      return;
    }
    if (revision > this.#revision) this.#tombstones.set(key, revision);
    if (this.#rows.delete(key)) took?.(key, undefined);
  }

  async #list(): Promise<void> {
    const { meta, prefix, codec } = this.#options;
    const seen = new Set<string>();
    let first = Number.MAX_SAFE_INTEGER;
    for await (const page of pagesOf(meta, { prefix })) {
      // a watch from the first page's revision sees what changed in later ones
      first = Math.min(first, page.revision);
      for (const { key, value, revision } of page.entries) {
        seen.add(key.slice(prefix.length));
        this.#apply(key.slice(prefix.length), codec.decode(value, key), revision);
      }
    }
    for (const key of [...this.#rows.keys()]) if (!seen.has(key)) this.#apply(key, undefined, first);
    this.#caughtUp(first);
    this.#options.changed?.();
  }

  async #follow(): Promise<void> {
    const { meta, prefix, codec, logger, clock } = this.#options;
    const { signal } = this.#stop;
    for (let isBehind = false; !signal.aborted;) {
      try {
        if (isBehind) await this.#list();
        isBehind = false;
        for await (const events of meta.watch({ prefix, from: this.#revision, signal })) {
          for (const event of events) {
            const row = event.type === 'put' ? codec.decode(event.value, event.key) : undefined;
            this.#apply(event.key.slice(prefix.length), row, event.revision);
            this.#caughtUp(Math.max(this.#revision, event.revision));
          }
          this.#options.changed?.();
        }
        return;
      } catch (error) {
        if (signal.aborted) return;
        isBehind = true;
        if (isStorageError(error, 'META_COMPACTED')) continue;
        logger.error({ err: error, prefix }, 'the Meta watch failed');
        await sleep({ clock, signal }, RETRY_DELAY_MS);
      }
    }
  }

  #caughtUp(revision: number): void {
    this.#revision = revision;
    for (const [key, gone] of this.#tombstones) if (gone <= revision) this.#tombstones.delete(key);
  }
}

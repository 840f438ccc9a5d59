import type { SegmentRow } from '../chain/chain.ts';
import type { ArchivePlace } from '../engine.ts';
import { isCopy } from './additions-writer.ts';
import { locate, type OpenRow, type SealedRows, sealedRows, shardNameOf } from './chains.ts';
import { withoutReplaced } from './join-tiers.ts';
import type { ArchivedSegment } from './manifest.ts';
import type { ManifestSource, ShardContents } from './manifest-contents.ts';

/** How long an empty segment is checked again. One that a repeated batch has opened may stay empty. */
const FIRST_APPEND_MS = 60_000;

/** The segments of each shard on one instance, as last read from Meta. Shards are named `<topic id>/<shard>`. */
export class ListedShards {
  /** The shards with a segment that the manifest lacks because it cannot be read. */
  readonly unreadable: Set<string> = new Set();
  readonly #source: ManifestSource;
  readonly #readAgain: (shard: string) => void;
  readonly #sealed = new Map<string, readonly ArchivedSegment[]>();
  readonly #open = new Map<string, OpenRow & { readonly seenAt: number }>();
  /** A restore looks for this offset in the write-ahead objects, and reports it unless it gets that far. */
  readonly #unlisted = new Map<string, { readonly base: number }>();
  /** The shard whose chain is being read. */
  #reading: string | undefined;

  constructor(source: ManifestSource, readAgain: (shard: string) => void) {
    this.#source = source;
    this.#readAgain = readAgain;
  }

  has(shard: string): boolean {
    return this.#sealed.has(shard) || this.#open.has(shard) || this.#unlisted.has(shard);
  }

  get(shard: string): ShardContents {
    return { segments: this.#sealed.get(shard) ?? [], open: this.#unlisted.get(shard) };
  }

  segments(): ArchivedSegment[] {
    return [...this.#sealed.values()].flat();
  }

  add(shard: string, segments: readonly ArchivedSegment[]): void {
    this.#sealed.set(shard, withoutReplaced([...this.get(shard).segments, ...segments]));
    this.#readAgain(shard);
  }

  rowDeleted(key: string): void {
    const shard = shardNameOf(key);
    // a round in progress may have read the row already
    if (this.#open.get(shard)?.key === key || this.#reading === shard) this.#readAgain(shard);
  }

  /** @returns whether there was such a shard */
  drop(isGone: (shard: string) => boolean): boolean {
    const gone = [...this.#sealed.keys(), ...this.#open.keys(), ...this.#unlisted.keys()].filter(isGone);
    for (const byShard of [this.#sealed, this.#open, this.#unlisted, this.unreadable])
      for (const shard of gone) byShard.delete(shard);
    return gone.length > 0;
  }

  /** @param mayDefer whether to leave out a newly sealed segment, which a restore finds in write-ahead objects */
  async read(shards: Iterable<string>, mayDefer: (shard: string) => boolean): Promise<void> {
    const { meta, instance, clock } = this.#source;
    // Read all chains first. Locating a segment that was only just sealed waits for its rewrite, so under load each
    // shard would otherwise add a wait of its own, during which nothing is deleted.
    const chains = new Map<string, SealedRows>();
    try {
      for (const shard of shards) {
        this.#reading = shard;
        const chain = await sealedRows(meta, shard, instance);
        if (chain.open === undefined) this.#open.delete(shard);
        else if (chain.open.id !== this.#open.get(shard)?.id)
          this.#open.set(shard, { ...chain.open, seenAt: clock.monotonic() });
        chains.set(shard, chain);
      }
    } finally {
      this.#reading = undefined;
    }
    for (const [shard, chain] of chains) await this.#locate(shard, chain, mayDefer);
  }

  async #locate(shard: string, chain: SealedRows, mayDefer: (shard: string) => boolean): Promise<void> {
    const { shelf } = this.#source;
    const known = new Map<string, ArchivePlace>(this.#sealed.get(shard)?.map(({ id, place }) => [id, place]));
    const segments: ArchivedSegment[] = [];
    const unreadable: SegmentRow[] = [];
    const deferred: SegmentRow[] = [];
    for (const row of chain.rows)
      if (shelf.listed && !known.has(row.id) && !isCopy(row) && mayDefer(shard)) deferred.push(row);
      else segments.push(...(await locate({ ...chain, rows: [row] }, shelf, known, (one) => unreadable.push(one))));
    if (segments.length > 0) this.#sealed.set(shard, segments);
    else this.#sealed.delete(shard);
    if (unreadable.length > 0) this.unreadable.add(shard);
    else this.unreadable.delete(shard);
    const last = deferred.at(-1) ?? unreadable.at(-1);
    if (last !== undefined) this.#readAgain(shard);
    const unlisted = ((await this.#hasAppends(shard)) ? chain.open : undefined) ?? (last && { base: last.end - 1 });
    if (unlisted !== undefined) this.#unlisted.set(shard, unlisted);
    else this.#unlisted.delete(shard);
  }

  async #hasAppends(shard: string): Promise<boolean> {
    const { shelf, clock } = this.#source;
    const open = this.#open.get(shard);
    if (open === undefined) return false;
    if (!(await shelf.isEmpty?.(open.id))) return true;
    if (clock.monotonic() - open.seenAt < FIRST_APPEND_MS) this.#readAgain(shard);
    return false;
  }
}

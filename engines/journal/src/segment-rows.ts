import type { Meta, MetaEntry, MetaMutation, Random, SegmentCheckpoint, SegmentId } from '@robustmq/core';
import { pagesOf, type RetryingMeta } from '@robustmq/core/internal/meta';
import { CHECKPOINT_PREFIX, checkpointCodec, SEGMENT_PREFIX, type SegmentRow, segmentCodec } from './rows.ts';

const PAGE_SIZE = 1000;

export interface KnownSegment {
  readonly id: SegmentId;
  readonly row: SegmentRow;
  readonly revision: number;
}

export interface RowChange {
  readonly id: SegmentId;
  /** `undefined` if the row was deleted. */
  readonly row: SegmentRow | undefined;
}

/** Access to segment rows. Each change is guarded by the revision that it was based on. */
export class SegmentRows {
  readonly #meta: RetryingMeta;
  readonly #random: Random;
  readonly #watched: Pick<Meta, 'watch'>;

  constructor(meta: RetryingMeta, random: Random, watched: Pick<Meta, 'watch'>) {
    this.#watched = watched;
    this.#meta = meta;
    this.#random = random;
  }

  async get(id: SegmentId): Promise<KnownSegment | undefined> {
    const found = await this.#meta.get(SEGMENT_PREFIX + id);
    return found && { id, row: segmentCodec.decode(found.value, found.key), revision: found.revision };
  }

  /**
   * Pass `revision` 0 to create the row.
   * @returns the new revision, or `undefined` if the row was changed concurrently
   */
  put(id: SegmentId, row: SegmentRow, revision: number): Promise<number | undefined> {
    const key = SEGMENT_PREFIX + id;
    return this.#commit({
      guards: [{ key, revision }],
      puts: [{ key, value: segmentCodec.encode(row) }],
      ...(row.state === 'SEALED' && { deletes: [CHECKPOINT_PREFIX + row.copy] }),
    });
  }

  /** @returns whether the row was unchanged and has been deleted */
  async remove({ id, row, revision }: KnownSegment): Promise<boolean> {
    const key = SEGMENT_PREFIX + id;
    const deletes = [key, CHECKPOINT_PREFIX + row.copy];
    return (await this.#commit({ guards: [{ key, revision }], deletes })) !== undefined;
  }

  async checkpoint({ copy }: SegmentRow): Promise<SegmentCheckpoint | undefined> {
    const found = await this.#meta.get(CHECKPOINT_PREFIX + copy);
    return found && checkpointCodec.decode(found.value, found.key);
  }

  /**
   * Stores the checkpoint of an open segment.
   * @returns false if the segment's row has changed
   * @throws META_LIMIT if the checkpoint is too large for a row
   */
  async putCheckpoint({ id, row, revision }: KnownSegment, value: Uint8Array): Promise<boolean> {
    const guards = [{ key: SEGMENT_PREFIX + id, revision }];
    return (await this.#commit({ guards, puts: [{ key: CHECKPOINT_PREFIX + row.copy, value }] })) !== undefined;
  }

  async page(options: {
    readonly prefix: string;
    readonly after?: SegmentId | undefined;
    readonly limit: number;
  }): Promise<{ readonly segments: readonly KnownSegment[]; readonly more: boolean }> {
    const { prefix, after, limit } = options;
    const { entries, more } = await this.#meta.list({
      prefix: SEGMENT_PREFIX + prefix,
      limit,
      ...(after !== undefined && { after: SEGMENT_PREFIX + after }),
    });
    return { segments: entries.map(segmentOf), more };
  }

  /** All segments, a page at a time. */
  async *pages(): AsyncGenerator<{ readonly segments: readonly KnownSegment[]; readonly revision: number }> {
    for await (const page of pagesOf(this.#meta, { prefix: SEGMENT_PREFIX, limit: PAGE_SIZE }))
      yield { segments: page.entries.map(segmentOf), revision: page.revision };
  }

  /** The changes after revision `from`, grouped by commit. @throws META_COMPACTED */
  async *watch(from: number, signal: AbortSignal): AsyncGenerator<readonly RowChange[]> {
    for await (const events of this.#watched.watch({ prefix: SEGMENT_PREFIX, from, signal }))
      yield events.map((event) =>
        event.type === 'put' ? segmentOf(event) : { id: event.key.slice(SEGMENT_PREFIX.length), row: undefined },
      );
  }

  /** @returns the commit's revision, or `undefined` if a guard failed */
  async #commit(mutation: Omit<MetaMutation, 'id'>): Promise<number | undefined> {
    const result = await this.#meta.commit({ ...mutation, id: this.#random.uuid() });
    return result.ok ? result.revision : undefined;
  }
}

function segmentOf({ key, value, revision }: MetaEntry): KnownSegment {
  return { id: key.slice(SEGMENT_PREFIX.length), row: segmentCodec.decode(value, key), revision };
}

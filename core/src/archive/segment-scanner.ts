import { forEachBatch } from '../batch/check.ts';
import type { BatchHeader } from '../batch/header.ts';
import type { ArchiveReader } from '../engine.ts';
import { isStorageError } from '../runtime/errors.ts';
import { withReader } from '../shard/read/with-reader.ts';
import { ShardState } from '../shard/state/shard-state.ts';
import type { ArchivedSegment } from './manifest.ts';
import { archivedBatches } from './read-segments.ts';

type Reader = Pick<ArchiveReader, 'openReader'>;

/** Reads segments for a restore, which a damaged segment must not stop. */
export class SegmentScanner {
  /** The ids of the segments that could not be read. */
  readonly unchecked: Set<string> = new Set();
  /** Those of them that are corrupt. */
  readonly damaged: Set<string> = new Set();
  readonly #readerOf: (segment: ArchivedSegment) => Reader;
  readonly #skips: ((segment: ArchivedSegment) => boolean) | undefined;

  constructor(readerOf: (segment: ArchivedSegment) => Reader, skips?: (segment: ArchivedSegment) => boolean) {
    this.#skips = skips;
    this.#readerOf = readerOf;
  }

  /** Visits each batch. @returns false if the segment cannot be read to its end */
  scan(
    segment: ArchivedSegment,
    visit: (header: BatchHeader, bytes: Uint8Array, at: number) => void,
  ): Promise<boolean> {
    return this.#unlessUnreadable(segment, async (reader) => {
      for await (const chunk of archivedBatches(reader, [segment], 0))
        forEachBatch(chunk, (header, at) => visit(header, chunk, at));
      return true;
    });
  }

  /** Whether the shard still remembered a Kafka transaction when the segment began. */
  followsTransactions(segment: ArchivedSegment): Promise<boolean> {
    return this.#unlessUnreadable(segment, async (reader) => {
      const state = await withReader(reader.openReader(segment.place), (opened) => opened.state());
      const producers = ShardState.decode(state, segment.id).describe(undefined);
      return producers.some(({ endedTransaction }) => endedTransaction > 0);
    });
  }

  async #unlessUnreadable(segment: ArchivedSegment, read: (reader: Reader) => Promise<boolean>): Promise<boolean> {
    if (this.#skips?.(segment)) return true;
    try {
      return await read(this.#readerOf(segment));
    } catch (error) {
      if (!isStorageError(error)) throw error;
      // a restore can do without a segment that has no links, such as one in an offline storage class
      if (error.code !== 'CORRUPT' && (segment.linked || error.retryable)) throw error;
      this.unchecked.add(segment.id);
      if (error.code === 'CORRUPT') this.damaged.add(segment.id);
      return false;
    }
  }
}

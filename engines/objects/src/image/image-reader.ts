import { crc32c } from '@node-rs/crc32';
import {
  nextOffset,
  type SegmentOffsets,
  type SegmentRead,
  type SegmentReader,
  type SegmentState,
  StorageError,
} from '@robustmq/core';
import type { FetchOptions, PieceCache } from '../read/piece-cache.ts';
import { ReadAhead } from '../read/read-ahead.ts';
import { joinViews, type View } from '../read/run.ts';
import { batchesUpTo, findBatch } from './batches-in-block.ts';
import { decodeHeader, HEADER_BYTES, type ImageFooter, isFormatProblem, type Placement } from './format.ts';
import { corruptImageError, formatError } from './image-error.ts';
import type { IndexCache } from './index-cache.ts';
import { type LoadedImage, serialsOf } from './loaded-image.ts';
import { type ReadCursor, ReadCursors } from './read-cursors.ts';
import { refetchIfCorrupt } from './refetch.ts';

/** Upper limit for one read, regardless of `maxBytes`, unless a single batch is larger. */
export const MAX_READ_BYTES: number = 16 * 1024 * 1024;

export interface OpenImageOptions extends FetchOptions {
  readonly indexes: IndexCache;
  /** Maximum number of pieces to prefetch for a sequential reader. 0 disables read-ahead. */
  readonly readAheadPieces: number;
  /** Expected footer fields. A mismatch means that this is the wrong object, and is reported as CORRUPT. */
  readonly expect?: Partial<Pick<ImageFooter, 'uid' | 'base' | 'end' | 'epoch' | 'digest'>>;
}

/**
 * Opens a reader for a sealed segment in an object. Everything it returns has passed a CRC check.
 * @throws SEGMENT_LOST, CORRUPT, FORMAT_TOO_NEW, IO_ERROR
 */
export async function openImage(pieces: PieceCache, place: Placement, options: OpenImageOptions): Promise<ImageReader> {
  const { indexes, readAheadPieces, expect = {}, signal, ...fetch } = options;
  const image = await indexes.load(place, { ...fetch, ...(signal === undefined ? {} : { signal }) });
  for (const [name, wanted] of Object.entries(expect)) {
    const found = image.footer[name as keyof typeof expect]; // `Object.entries` loses the key type
    if (wanted !== undefined && found !== wanted)
      throw corruptImageError(place, `its ${name} is ${found}, expected ${wanted}`);
  }
  return new ImageReader(pieces, indexes, place, image, readAheadPieces, fetch);
}

export class ImageReader implements SegmentReader {
  readonly #pieces: PieceCache;
  readonly #indexes: IndexCache;
  readonly #place: Placement;
  readonly #image: LoadedImage;
  readonly #fetchOptions: FetchOptions;
  readonly #cursors: ReadCursors;
  #closed = false;

  constructor(
    pieces: PieceCache,
    indexes: IndexCache,
    place: Placement,
    image: LoadedImage,
    readAheadPieces: number,
    fetch: FetchOptions,
  ) {
    this.#pieces = pieces;
    this.#indexes = indexes;
    this.#place = place;
    this.#image = image;
    this.#fetchOptions = fetch;
    const end = place.at + image.footer.stateAt;
    this.#cursors = new ReadCursors(() => new ReadAhead(pieces, place, end, readAheadPieces, fetch));
  }

  get footer(): ImageFooter {
    return this.#image.footer;
  }

  offsets(): SegmentOffsets {
    const { base, end } = this.#image.footer;
    return { base, committed: end, end, sealed: true };
  }

  async state(): Promise<SegmentState> {
    this.#throwIfClosed();
    const { stateAt, stateBytes, stateCrc } = this.#image.footer;
    return await refetchIfCorrupt(this.#pieces, this.#place.key, async () => {
      const state = await this.#indexes.part(this.#place, stateAt, stateBytes, this.#fetchOptions);
      if (crc32c(state) !== stateCrc) throw corruptImageError(this.#place, 'its state is damaged');
      return state;
    });
  }

  async read(
    from: number,
    { maxBytes, signal }: { readonly maxBytes: number; readonly signal?: AbortSignal },
  ): Promise<SegmentRead> {
    this.#throwIfClosed();
    if (signal?.aborted === true) throw new StorageError('ABORTED', 'The read was aborted', { where: this.#place.key });
    const { index, footer } = this.#image;
    const number = index.blockOf(from);
    if (number === index.count) return { bytes: new Uint8Array(0), next: footer.end };
    const most = Math.min(maxBytes, MAX_READ_BYTES);
    const { cursor, position } = this.#cursors.at(from);
    const { bytes, start, until } = await this.#blocksFrom(from, { number, most, cursor, known: position, signal });
    // from here on, positions are relative to `bytes`, which starts at the block
    const origin = index.block(number).position;
    const last = index.block(until);
    const lastAt = last.position - origin;
    const limit = start + most;
    let { end, next } = { end: lastAt + last.bytes, next: last.end };
    if (end > limit) {
      // all blocks before the last one fit; take as many batches of the last one as fit
      ({ end, next } = batchesUpTo(this.#place, bytes, Math.max(start, lastAt), end, limit));
      if (end > limit && lastAt > start) ({ end, next } = { end: lastAt, next: index.block(until - 1).end });
    }
    cursor.began = { offset: from, position: origin + start };
    cursor.ended = { offset: next, position: origin + end };
    return { bytes: bytes.subarray(start, end), next };
  }

  async offsetForTimestamp(timestamp: number): Promise<number | undefined> {
    this.#throwIfClosed();
    const { index } = this.#image;
    const number = index.blockOfTimestamp(timestamp);
    if (number === index.count) return undefined;
    const bytes = await this.#readBlocks(number, number, undefined, 'excerpt');
    const found = findBatch(this.#place, bytes, 0, bytes.length, ({ maxTimestamp }) => maxTimestamp >= timestamp);
    if (found === undefined) throw corruptImageError(this.#place, `its index is wrong about block ${number}`);
    return found.header.baseOffset;
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#cursors.close();
  }

  /**
   * Fetches the blocks, starting with block `number`, that cover `most` bytes from the batch that contains `from`.
   * Returns their bytes, that batch's position in them (`start`) and the number of the last block (`until`).
   */
  async #blocksFrom(from: number, { number, most, cursor, known, signal }: BlockRequest): Promise<FetchedBlocks> {
    const { index } = this.#image;
    const { position, bytes: length } = index.block(number);
    const until = index.lastBefore((known ?? position) + most, number);
    const { position: lastAt, bytes: lastBytes } = index.block(until);
    // a lookup by time ends with a read from its block, which is not yet a sign of a replay
    const isLookup = until === number && this.#pieces.hasExcerpt(this.#place, this.#place.at + this.#startOf(number));
    const fetching = this.#readBlocks(number, until, signal, isLookup ? 'excerpt' : 'range');
    if (!isLookup) cursor.ahead.moved(this.#place.at + lastAt + lastBytes, known !== undefined);
    const bytes = await fetching;
    if (known !== undefined) return { bytes, start: known - position, until };
    const first = findBatch(this.#place, bytes, 0, length, (header) => nextOffset(header) > from);
    if (first === undefined) throw corruptImageError(this.#place, `its index is wrong about block ${number}`);
    const more = index.lastBefore(position + first.at + most, until);
    if (more === until) return { bytes, start: first.at, until };
    return { bytes: await this.#readBlocks(number, more, signal), start: first.at, until: more };
  }

  /** Returns the CRC-checked bytes of consecutive whole blocks. */
  #readBlocks(number: number, until: number, signal: AbortSignal | undefined, how: How = 'range'): Promise<Uint8Array> {
    return refetchIfCorrupt(this.#pieces, this.#place.key, () => this.#fetchBlocks(number, until, signal, how));
  }

  /** The header is fetched and checked together with the first block. */
  #startOf(number: number): number {
    return number === 0 ? 0 : this.#image.index.block(number).position;
  }

  async #fetchBlocks(number: number, until: number, signal: AbortSignal | undefined, how: How): Promise<Uint8Array> {
    const { index } = this.#image;
    const first = index.block(number);
    const last = index.block(until);
    const from = this.#startOf(number);
    const options = signal === undefined ? this.#fetchOptions : { ...this.#fetchOptions, signal };
    const [start, length] = [this.#place.at + from, last.position + last.bytes - from];
    const views =
      how === 'excerpt' || this.#pieces.isThrashing(this.#place, start, length)
        ? await this.#excerpts(number, until, options)
        : await this.#pieces.range(this.#place, start, length, options);
    const bytes = joinViews(views);
    for (let i = number; i <= until; i++) {
      const { position, bytes: blockBytes, crc } = index.block(i);
      const at = i === 0 ? 0 : position - from;
      const end = position - from + blockBytes;
      const serials = serialsOf(views, at, end);
      if (this.#image.isChecked(i, serials)) continue;
      if (i === 0) this.#checkHeader(bytes);
      if (crc32c(bytes.subarray(position - from, end)) !== crc)
        throw corruptImageError(this.#place, `the bytes from ${this.#place.at + position} on fail their CRC check`);
      this.#image.noteChecked(i, serials);
    }
    return bytes.subarray(first.position - from);
  }

  /** One for each block, so that the next read finds the block that this one ends in. */
  async #excerpts(number: number, until: number, options: FetchOptions): Promise<View[]> {
    const excerpts = Array.from({ length: until - number + 1 }, (_, i) => {
      const [from, { position, bytes }] = [this.#startOf(number + i), this.#image.index.block(number + i)];
      return this.#pieces.excerpt(this.#place, this.#place.at + from, position + bytes - from, options);
    });
    return (await Promise.all(excerpts)).flat();
  }

  #checkHeader(bytes: Uint8Array): void {
    const header = decodeHeader(bytes.subarray(0, HEADER_BYTES));
    if (isFormatProblem(header)) throw formatError(this.#place, header);
    const { uid, base, epoch } = this.#image.footer;
    if (header.uid !== uid || header.base !== base || header.epoch !== epoch)
      throw corruptImageError(this.#place, 'its header and its footer belong to different segments');
  }

  #throwIfClosed(): void {
    if (this.#closed) throw new StorageError('CLOSED', 'The reader is closed', { where: this.#place.key });
  }
}

/** Whether blocks are fetched with the whole pieces around them, or alone. */
type How = 'range' | 'excerpt';

interface BlockRequest {
  /** The number of the block that contains the offset. */
  readonly number: number;
  readonly most: number;
  readonly cursor: ReadCursor;
  /** The position of the batch that contains the offset, if known from the previous read. */
  readonly known: number | undefined;
  readonly signal: AbortSignal | undefined;
}

interface FetchedBlocks {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly until: number;
}

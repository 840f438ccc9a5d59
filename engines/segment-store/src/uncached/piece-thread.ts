import type { Clock } from '@robustmq/core';
import { JobThread } from '@robustmq/core/internal/runtime';
import type { LogBuffer } from '../buffer/log-buffer.ts';
import type { Outcome, Piece } from './piece-worker.ts';

const MAX_PIECE_BYTES = 2 * 1024 * 1024;
/** A store is busy while it takes this many bytes within `BUSY_MS`. */
const BUSY_BYTES = 8 * 1024 * 1024;
const BUSY_MS = 1000;

/**
 * Copies pieces from the log buffer to real segment files on a thread of its own, so that the event loop does not touch
 * their bytes. It reports no errors: the caller writes a failed piece itself, and gets the error then.
 */
export class PieceThread {
  readonly maxPieceBytes: number = MAX_PIECE_BYTES;
  readonly #buffer: LogBuffer;
  readonly #thread: JobThread<Piece, Outcome>;
  readonly #clock: Clock;
  #bytesOutsideBuffer = 0;
  #sample: { readonly bytes: number; readonly at: number; readonly isBusy: boolean };

  constructor(buffer: LogBuffer, clock: Clock) {
    this.#clock = clock;
    this.#sample = { bytes: 0, at: clock.monotonic(), isBusy: false };
    this.#buffer = buffer;
    this.#thread = new JobThread({
      name: 'write-back',
      what: 'writing a segment file',
      entry: [import.meta.url, 'piece-worker'],
      workerData: { memory: buffer.blocks.shared.memory, maxPieceBytes: MAX_PIECE_BYTES },
      // a write that was given up could still reach the file, after its blocks have been reused
      timeoutMs: Number.POSITIVE_INFINITY,
    });
  }

  /**
   * Whether the store is busy enough for the thread. Otherwise the page cache costs little and serves late readers, and
   * the thread's memory is saved.
   * @param bytesOutsideBuffer of an append that does not pass through the ring
   */
  isWorthwhile(bytesOutsideBuffer = 0): boolean {
    this.#bytesOutsideBuffer += bytesOutsideBuffer;
    const bytes = this.#buffer.takes * this.#buffer.blocks.blockBytes + this.#bytesOutsideBuffer;
    const at = this.#clock.monotonic();
    const [taken, ms] = [bytes - this.#sample.bytes, at - this.#sample.at];
    if (taken >= BUSY_BYTES || ms >= BUSY_MS) this.#sample = { bytes, at, isBusy: taken * BUSY_MS >= BUSY_BYTES * ms };
    return this.#sample.isBusy;
  }

  /** The piece's blocks must stay pinned until this resolves. */
  write(piece: Piece): Promise<Outcome> {
    return this.#thread.run(piece, { transfer: [piece.ranges.buffer] }).catch(() => undefined);
  }

  /**
   * Writes bytes that are not in the log buffer past the page cache. They pass through blocks that it borrows.
   * @returns false if they were not written whole
   */
  async writeCopy(path: string, position: number, parts: readonly Uint8Array[]): Promise<boolean> {
    const buffer = this.#buffer;
    const { blockBytes, bytes } = buffer.blocks;
    const rest = [...parts];
    for (let at = position; rest.length > 0;) {
      const ranges: number[] = [];
      const start = at;
      while (rest.length > 0 && at - start + blockBytes <= MAX_PIECE_BYTES && buffer.availableBytes > 0) {
        const address = buffer.take() * blockBytes;
        const filled = moveInto(bytes.subarray(address, address + blockBytes), rest);
        ranges.push(address, address + filled);
        at += filled;
      }
      if (at === start) return false;
      const outcome = await this.write({
        path,
        position: start,
        ranges: Float64Array.from(ranges),
        bypassesCache: true,
      });
      for (let range = 0; range < ranges.length; range += 2) buffer.leave((ranges[range] ?? 0) / blockBytes);
      buffer.onReleased();
      if (outcome === undefined) return false;
    }
    return true;
  }

  close(): Promise<void> {
    return this.#thread.close();
  }
}

/** Copies from the front of `parts`, and removes what it has copied. @returns the number of bytes */
function moveInto(block: Buffer, parts: Uint8Array[]): number {
  let filled = 0;
  for (let part = parts[0]; part !== undefined && filled < block.length; part = parts[0]) {
    const copied = block.copy.call(part, block, filled);
    filled += copied;
    if (copied === part.length) parts.shift();
    else parts[0] = part.subarray(copied);
  }
  return filled;
}

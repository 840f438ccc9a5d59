import type { FileSystem } from '@robustmq/core';
import type { EngineParts } from './engine-parts.ts';
import { encodePrepared, SECTOR_BYTES } from './wal/frames.ts';
import { ZERO_BYTES } from './wal/group-writer.ts';
import type { WalFile } from './wal/wal-files.ts';

/** Core may use half of `eraseWithinMs` before it deletes a segment. */
const PASSES_PER_DEADLINE = 8;
/** The first pass comes early, so that frequent restarts cannot postpone it. */
const FIRST_PASS_MS = 10 * 60 * 1000;
/** The log leaves a file within three writes. The rest is for checkpoints that had already begun. */
const MAX_ATTEMPTS = 6;

/**
 * Zeroes the WAL's files after a deletion, because a quiet log may never overwrite the deleted records. Only one file
 * is out of service at a time, so appends continue.
 */
export class WalEraser {
  readonly #parts: EngineParts;
  /** The sequence number that a file had when it was zeroed. It changes when the file is reused. */
  readonly #zeroed = new WeakMap<WalFile, number>();
  /** The oldest deletion that no pass has covered, in monotonic ms. */
  #pending: { readonly since: number; readonly maxDelayMs: number } | undefined;
  #running: Promise<void> | undefined;
  #isClosed = false;

  constructor(parts: EngineParts) {
    this.#parts = parts;
    // the previous process may have deleted segments
    if (!parts.isNew) this.#pending = { since: parts.ctx.clock.monotonic(), maxDelayMs: FIRST_PASS_MS };
  }

  segmentDeleted(): void {
    this.#pending ??= { since: this.#parts.ctx.clock.monotonic(), maxDelayMs: Number.POSITIVE_INFINITY };
  }

  /** Starts a pass in the background. If it fails, the next call starts another. */
  runIfDue(eraseWithinMs: number): void {
    const { ctx, dir } = this.#parts;
    const pending = this.#pending;
    if (pending === undefined || this.#running !== undefined || !this.#mayWrite) return;
    const delayMs = Math.min(pending.maxDelayMs, eraseWithinMs / PASSES_PER_DEADLINE);
    if (ctx.clock.monotonic() - pending.since < delayMs) return;
    this.#pending = undefined;
    this.#running = this.#pass()
      .then(() => ctx.logger.info({ dir }, 'erased old records from the write-ahead log'))
      .catch((err: unknown) => {
        this.#pending = pending;
        if (!this.#isClosed) ctx.logger.warn({ dir, err }, 'cannot erase old records from the write-ahead log yet');
      })
      .finally(() => {
        this.#running = undefined;
      });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#running;
  }

  /** On a full disk, the log must stay in the blocks that it has. */
  get #mayWrite(): boolean {
    return !this.#isClosed && !this.#parts.space.full && this.#parts.wal.dead === undefined;
  }

  async #pass(): Promise<void> {
    const { ctx, files, wal } = this.#parts;
    for (const file of files.oldestFirst()) {
      if (this.#zeroed.get(file) === file.sequence) continue;
      file.isHeld = true;
      try {
        await this.#vacate(file);
        if (file.state === 'free' && file.present) await this.#zero(ctx.fs, file.path);
        this.#zeroed.set(file, file.sequence);
      } finally {
        file.isHeld = false;
        if (wal.dead === undefined) wal.filesReleased();
      }
    }
  }

  /** Resolves when a checkpoint has released the file. A retired file is deleted by the repair that follows. */
  async #vacate(file: WalFile): Promise<void> {
    const { wal, checkpointer } = this.#parts;
    for (let attempt = 0; file.state !== 'free' && file.state !== 'retired'; attempt++) {
      if (attempt === MAX_ATTEMPTS || !this.#mayWrite) throw new Error(`${file.path} is still in use`);
      await wal.leave(file.sequence);
      if (!this.#isClosed) await checkpointer.run();
    }
  }

  /** Overwrites in place, which keeps the file's blocks. Replay ignores a released file, whatever a crash leaves. */
  async #zero(fs: FileSystem, path: string): Promise<void> {
    const zeros = Buffer.alloc(ZERO_BYTES);
    const handle = await fs.open(path, 'r+');
    try {
      const size = await handle.size();
      for (let at = 0; at < size; at += zeros.length) {
        if (this.#isClosed) throw new Error('the engine is closed');
        await handle.write(zeros.subarray(0, size - at), at);
        // in pieces, because appends wait for earlier writes to the same disk
        await handle.datasync();
      }
      if (size < SECTOR_BYTES) return;
      await handle.write(encodePrepared(), 0);
      await handle.datasync();
    } finally {
      await handle.close();
    }
  }
}

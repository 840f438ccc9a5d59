import { closeSync, constants, fsyncSync, openSync, rmSync, write, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { Send } from './closed-loop.ts';

const FILE_BYTES = 256 * 1024 * 1024;
const SCRATCH_BYTES = 4 * 1024 * 1024;

/**
 * The best that JavaScript can get from the disk with the same durability guarantee. It opens a zero-filled file with
 * O_DSYNC, copies all pending records into one buffer, writes it with one write in flight, and then acknowledges those
 * records. There is no framing, CRC, index or segment file.
 */
export class RawGroupCommit {
  readonly #path: string;
  readonly #fileBytes: number;
  readonly #fd: number;
  readonly #scratch = Buffer.alloc(SCRATCH_BYTES);
  readonly #record: Buffer;
  #waiting: ((error?: unknown) => void)[] = [];
  #writing = false;
  #position = 0;

  constructor(directory: string, recordBytes: number, fileBytes: number = FILE_BYTES) {
    this.#fileBytes = fileBytes;
    this.#record = Buffer.alloc(recordBytes, 'x');
    this.#path = join(directory, 'raw');
    const zeroes = openSync(this.#path, 'w');
    for (let at = 0; at < fileBytes; at += SCRATCH_BYTES) writeSync(zeroes, this.#scratch, 0, SCRATCH_BYTES, at);
    // sync now, or the kernel would write the zeroes back during the next measurement
    fsyncSync(zeroes);
    closeSync(zeroes);
    this.#fd = openSync(this.#path, constants.O_RDWR | constants.O_DSYNC);
  }

  readonly send: Send = (_client, done) => {
    this.#waiting.push(done);
    if (!this.#writing) {
      this.#writing = true;
      // records sent in this event loop turn share the write
      setImmediate(() => this.#commit());
    }
  };

  close(): void {
    closeSync(this.#fd);
    rmSync(this.#path);
  }

  #commit(): void {
    const most = Math.floor(SCRATCH_BYTES / this.#record.length);
    const group = this.#waiting.splice(0, most);
    let bytes = 0;
    for (let i = 0; i < group.length; i++) bytes += this.#record.copy(this.#scratch, bytes);
    if (this.#position + bytes > this.#fileBytes) this.#position = 0;
    write(this.#fd, this.#scratch, 0, bytes, this.#position, (error) => {
      this.#position += bytes;
      for (const done of group) done(error ?? undefined);
      if (this.#waiting.length > 0) this.#commit();
      else this.#writing = false;
    });
  }
}

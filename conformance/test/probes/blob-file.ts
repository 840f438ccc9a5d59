import { appendFileSync, closeSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';

/** The location of bytes in a `BlobFile`. */
export interface BlobLocation {
  readonly at: number;
  readonly bytes: number;
}

/**
 * Stores the data of a test engine's simulated storage in a file, so that it does not count toward the engine's memory
 * use. Always answers immediately; `FlakyNetwork` injects the faults.
 */
export class BlobFile {
  readonly #path: string;
  #end = 0;

  constructor(dir: string) {
    this.#path = join(dir, 'shelf');
  }

  put(bytes: Uint8Array): BlobLocation {
    const place = { at: this.#end, bytes: bytes.length };
    appendFileSync(this.#path, bytes);
    this.#end += bytes.length;
    return place;
  }

  get({ at, bytes }: BlobLocation): Uint8Array {
    const found = new Uint8Array(bytes);
    if (bytes === 0) return found;
    const file = openSync(this.#path, 'r');
    try {
      readSync(file, found, 0, bytes, at);
    } finally {
      closeSync(file);
    }
    return found;
  }
}

import { join } from 'node:path';
import type { FileHandle, FileSystem } from '@robustmq/core';

const BLOCK = new Uint8Array(4096);

/**
 * Tests the disk by overwriting one block of a file in the journal's directory and syncing it. The probe works on an
 * idle node too, which is how a repaired disk is noticed.
 */
export class DiskProbe {
  readonly #fs: FileSystem;
  readonly #path: string;
  #file: FileHandle | undefined;
  #running: Promise<void> | undefined;

  constructor(fs: FileSystem, dir: string) {
    this.#fs = fs;
    this.#path = join(dir, 'PROBE');
  }

  run(): Promise<void> {
    this.#running ??= this.#write().finally(() => {
      this.#running = undefined;
    });
    return this.#running;
  }

  async close(): Promise<void> {
    await this.#running?.catch(() => {}); // the caller of `run` already got the error
    await this.#file?.close();
  }

  async #write(): Promise<void> {
    this.#file ??= await this.#fs.open(this.#path, 'w+');
    await this.#file.write(BLOCK, 0);
    await this.#file.datasync();
  }
}

import type { FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { openFile } from '@robustmq/core/internal/runtime';
import { SEAL_BYTES, seal, unseal } from './sealed-row.ts';

/** The newest revision, in a file beside the database. Overwritten in place without a sync after each commit. */
export class RevisionFile {
  readonly #file: FileHandle;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  static async open(dir: string): Promise<RevisionFile> {
    const path = join(dir, 'WITNESS');
    await (await openFile(path, 'a', 0o600)).close(); // creates it
    return new RevisionFile(await openFile(path, 'r+'));
  }

  /**
   * The recorded revision, or 0 if it is unreadable. That is not evidence of loss: the file may predate the first
   * commit, or a power failure may have torn the write.
   */
  async read(): Promise<number> {
    const bytes = Buffer.alloc(64);
    const { bytesRead } = await this.#file.read(bytes, 0, bytes.length, 0);
    return unseal('WITNESS', bytes.subarray(0, bytesRead))?.revision ?? 0;
  }

  async write(revision: number): Promise<void> {
    await this.#file.write(seal('WITNESS', revision, new Uint8Array(0)), 0, SEAL_BYTES, 0);
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

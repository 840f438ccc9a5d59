import { open, readdir } from 'node:fs/promises';

/** Upper bound of LevelDB's memory overhead per row. */
const ROW_OVERHEAD_BYTES = 128;

/**
 * LevelDB starts a new log file when its write buffer is full. It syncs the file's data but not its directory entry, so
 * a power cut may lose the whole file. Whenever a new log may exist, this class looks for it and syncs the directory
 * before the commit is acknowledged.
 */
export class LogNames {
  readonly #dir: string;
  readonly #writeBufferBytes: number;
  #newest = '';
  /** Estimated bytes written since the newest log was started. */
  #bytes = 0;
  #unsizedWrites = 0;

  constructor(dir: string, writeBufferBytes: number) {
    this.#dir = dir;
    this.#writeBufferBytes = writeBufferBytes;
  }

  /** Call this after each commit, with the commit's changes. */
  async wrote(changes: readonly { readonly key: Uint8Array; readonly value?: Uint8Array }[]): Promise<void> {
    for (const { key, value } of changes) this.#bytes += key.length + (value?.length ?? 0) + ROW_OVERHEAD_BYTES;
    // LevelDB allocates memory in blocks, so it may reach the limit early
    if (this.#unsizedWrites > 0 || this.#bytes > this.#writeBufferBytes / 2) await this.sync();
  }

  /**
   * Runs writes of unknown size. Every commit checks for a new log while they run, and afterwards until the next log
   * appears.
   */
  async duringUnsizedWrites(writes: () => Promise<void>): Promise<void> {
    this.#unsizedWrites++;
    try {
      await writes();
    } finally {
      this.#unsizedWrites--;
      this.#bytes += this.#writeBufferBytes;
    }
  }

  async sync(): Promise<void> {
    const bytes = this.#bytes;
    const newest =
      (await readdir(this.#dir))
        .filter((name) => name.endsWith('.log'))
        .sort(byNumber)
        .at(-1) ?? '';
    if (newest === this.#newest) return;
    await syncDirectory(this.#dir);
    this.#newest = newest;
    this.#bytes -= bytes; // bytes written in the meantime may be in yet another log
  }
}

/** Makes a directory's entries durable. */
export async function syncDirectory(dir: string): Promise<void> {
  if (process.platform === 'win32') return;
  const handle = await open(dir, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

function byNumber(a: string, b: string): number {
  return Number.parseInt(a, 10) - Number.parseInt(b, 10);
}

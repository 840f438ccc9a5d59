/**
 * The clock mark: a file that records when the data directory was last in use, to detect a clock that has jumped far
 * ahead.
 */
import { readdir, readFile, rename, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

const FILE = 'CLOCK';

/**
 * Returns wall time in ms. If the directory has no mark, the time of Meta's newest file is used.
 * @returns undefined for a new directory
 */
export async function readClockMark(dataDir: string): Promise<number | undefined> {
  const text = await readFile(join(dataDir, FILE), 'utf8').catch(() => '');
  const marked = /^robustmq clock (\d{1,15})\n$/.exec(text)?.[1];
  return marked === undefined ? newestFileTime(join(dataDir, 'meta')) : Number(marked);
}

/** Does not fsync: after a power loss the mark may be older than it could be, which is harmless. */
export async function writeClockMark(dataDir: string, wallMs: number): Promise<void> {
  const tempFile = join(dataDir, `${FILE}.new`);
  await writeFile(tempFile, `robustmq clock ${Math.floor(wallMs)}\n`, { mode: 0o600 });
  await rename(tempFile, join(dataDir, FILE));
}

async function newestFileTime(folder: string): Promise<number | undefined> {
  const names = await readdir(folder).catch(() => []);
  const times = await Promise.all(
    names.map((name) =>
      stat(join(folder, name)).then(
        ({ mtimeMs }) => mtimeMs,
        () => 0,
      ),
    ),
  );
  return times.length === 0 ? undefined : Math.max(...times);
}

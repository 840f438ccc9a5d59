import { join } from 'node:path';
import { type FileSystem, isDiskFull, type Random, StorageError } from '@robustmq/core';
import { readFile, replaceFileDurably } from './durable-file.ts';

/** In format 1, which is read too, the WAL has no `direct` entries. */
const FORMAT = 2;

export interface Instance {
  readonly incarnation: string;
  readonly format: number;
}

/**
 * Reads `INSTANCE`, which identifies this directory and its format version. It has two lines of text: `RMQL <version>`
 * and a UUID generated when the directory was created.
 */
export async function readInstance(fs: FileSystem, dir: string): Promise<Instance | undefined> {
  const path = join(dir, 'INSTANCE');
  const bytes = await readFile(fs, path, 256);
  if (bytes === undefined) return undefined;
  const match = /^RMQL (\d+)\n([0-9a-f-]{36})?/.exec(bytes.toString());
  const version = Number(match?.[1]);
  if (version > FORMAT)
    throw new StorageError(
      'FORMAT_TOO_NEW',
      `The directory has format ${version}, but this release supports up to ${FORMAT}`,
      {
        where: path,
        hint: 'It was written by a newer release: start that release',
      },
    );
  if (match?.[2] !== undefined) return { incarnation: match[2], format: version };
  throw new StorageError('CORRUPT', 'The file that identifies the directory is damaged', {
    where: path,
    hint: `It holds the line "RMQL ${FORMAT}" and a uuid: restore it from a copy`,
  });
}

export async function writeInstance(fs: FileSystem, dir: string, random: Random): Promise<string> {
  const incarnation = random.uuid();
  await write(fs, dir, incarnation);
  return incarnation;
}

/**
 * Gives the directory the current format. A full disk must still open, so that its records can be read and deleted.
 * @returns false if there was no space for it
 */
export async function raiseFormat(fs: FileSystem, dir: string, { incarnation, format }: Instance): Promise<boolean> {
  try {
    if (format < FORMAT) await write(fs, dir, incarnation);
    return true;
  } catch (error) {
    if (isDiskFull(error)) return false;
    throw error;
  }
}

function write(fs: FileSystem, dir: string, incarnation: string): Promise<void> {
  return replaceFileDurably(fs, join(dir, 'INSTANCE'), Buffer.from(`RMQL ${FORMAT}\n${incarnation}\n`));
}

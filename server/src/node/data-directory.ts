import { access, constants, lstat, readdir, readFile, rename, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { isDiskFull, nodeFileSystem, RobustError, StorageError } from '@robustmq/core';
import { FIRST_FORMAT, refuseHigherFormat } from '@robustmq/core/internal/cluster';
import { errorMessage, KeyedLock, lockDirectory, openFile } from '@robustmq/core/internal/runtime';
import { releaseBallast } from './ballast.ts';
import { makePrivate } from './private-files.ts';

/**
 * What a data directory holds:
 *
 *     FORMAT              identifies the directory, and has a copy of Meta's format
 *     ADMIN               the local URL of the Admin API
 *     BALLAST             space that the node releases when the disk has none left
 *     CLOCK               when it was last in use
 *     CLUSTER             the id of the cluster whose data it holds
 *     DISPOSABLE          only on a disposable broker, which empties the directory at every start
 *     IGNORED-ID          the `node.id` that was set when the directory had to rejoin with a new id
 *     LOCK.level/         held while a node runs
 *     MARKER              in a cluster: distinguishes the directory from a copy of it
 *     meta/               the Meta Service's database
 *     raft/               the metadata and Raft state of a cluster member
 *     engines/<instance>/ the data of each engine instance
 *     replaced-node-<id>/ the data of a member that was replaced while this volume was missing
 *     tables/             Iceberg tables, unless `tables.dir` is set
 */
export interface DataDirectory {
  readonly path: string;
  readonly metaDir: string;
  readonly raftDir: string;
  /** Whether other users could read it before it was opened. */
  readonly wasPublic: boolean;
  engineDir(instance: string): string;
  /** Does nothing unless the directory's format is lower. */
  raiseFormat(format: number): Promise<void>;
  release(): Promise<void>;
}

const FORMAT_FILE = 'FORMAT';
/** Entries that are allowed in a directory that is not initialized yet. */
const ALLOWED_ENTRIES = new Set(['LOCK.level', 'FORMAT.new', 'lost+found']);

/**
 * Locks the directory for this process, creating it if needed.
 * @throws DIRECTORY_LOCKED, FORMAT_TOO_NEW, CORRUPT, DATA_FOREIGN, DISK_FULL, DATA_UNUSABLE
 */
export async function openDataDirectory(path: string): Promise<DataDirectory> {
  try {
    await nodeFileSystem.mkdir(path);
    await refuseForeign(path);
    await releaseBallast(nodeFileSystem, path);
    const lock = await lockDirectory(path);
    let wasPublic: boolean;
    let format: number;
    try {
      format = await checkFormat(path);
      wasPublic = ((await stat(join(path, FORMAT_FILE))).mode & 0o004) !== 0;
      await makePrivate(path);
      await nodeFileSystem.mkdir(join(path, 'meta'));
    } catch (error) {
      await lock.release();
      throw error;
    }
    const writes = new KeyedLock();
    return {
      path,
      metaDir: join(path, 'meta'),
      raftDir: raftDirOf(path),
      wasPublic,
      engineDir: (instance) => join(path, 'engines', instance),
      raiseFormat: (to) =>
        writes.run(FORMAT_FILE, async () => {
          if (to <= format) return;
          await overwriteFormat(path, to);
          format = to;
        }),
      release: () => lock.release(),
    };
  } catch (error) {
    throw directoryError(path, error);
  }
}

/** Refuses what {@link openDataDirectory} would, as far as it can tell without a change. */
export async function checkDataDirectory(path: string): Promise<void> {
  let existing = resolve(path);
  while (!(await lstat(existing).catch(() => false))) existing = dirname(existing);
  try {
    await access(`${existing}/.`, constants.W_OK);
    if (existing === resolve(path)) await refuseForeign(path);
  } catch (error) {
    throw directoryError(path, error);
  }
}

function directoryError(path: string, error: unknown): Error {
  if (error instanceof RobustError) return error;
  if (isDiskFull(error))
    return new StorageError('DISK_FULL', 'the disk of the data directory is full', {
      where: path,
      hint: 'Free space there, then start again',
      cause: error,
    });
  const reason = errorMessage(error);
  return new RobustError('DATA_UNUSABLE', `the data directory ${path} can't be used: ${reason}`, {
    hint: 'Choose a directory that this user can write to, with --data DIR or data: in the config',
    cause: error,
  });
}

/** Throws if the directory contains unrelated files, since it was then almost certainly given by mistake. */
async function refuseForeign(path: string): Promise<void> {
  const names = await readdir(path);
  if (names.includes(FORMAT_FILE)) return;
  const foreign = names.filter((name) => !ALLOWED_ENTRIES.has(name));
  if (foreign.length === 0) return;
  // a journal on its own volume has survived the loss of the main disk
  const leftover = foreign.join() === 'engines' ? await leftoverClusterDataError(path) : undefined;
  if (leftover !== undefined) throw leftover;
  const message = `${path} is not empty and is not a RobustMQ data directory: it has ${foreign.slice(0, 3).join(', ')}`;
  throw new RobustError('DATA_FOREIGN', message, {
    hint: `Use an empty or new directory. If this was a RobustMQ data directory, its ${FORMAT_FILE} file is missing: restore it`,
  });
}

async function checkFormat(path: string): Promise<number> {
  const file = join(path, FORMAT_FILE);
  const text = await readIfExists(file);
  if (text === undefined) {
    await writeAtomically(path, file, formatLine(FIRST_FORMAT));
    return FIRST_FORMAT;
  }
  const [, format] = /^robustmq data ([1-9][0-9]{0,8})\n$/.exec(text) ?? [];
  if (format === undefined)
    throw new StorageError('CORRUPT', `the file contains ${JSON.stringify(text.slice(0, 40))}`, {
      where: file,
      hint: `It should hold a line such as "robustmq data ${FIRST_FORMAT}"; restore it`,
    });
  refuseHigherFormat(Number(format), path);
  return Number(format);
}

/**
 * The file is not replaced, because its inode tells the directory from a copy (place.ts). The line never gets shorter
 * and lies within one sector, so a power cut leaves the old or the new one.
 */
async function overwriteFormat(path: string, format: number): Promise<void> {
  await using handle = await openFile(join(path, FORMAT_FILE), 'r+');
  await handle.write(formatLine(format), 0);
  await handle.datasync();
}

function formatLine(format: number): string {
  return `robustmq data ${format}\n`;
}

/**
 * Records the cluster id in the directory, or throws if it already has a different one. To another cluster's Meta, all
 * data in this directory would look orphaned.
 * @throws DATA_FOREIGN
 */
export async function refuseOtherCluster(path: string, clusterId: string): Promise<void> {
  const file = join(path, 'CLUSTER');
  const text = await readIfExists(file);
  if (text === undefined) return writeAtomically(path, file, `${clusterId}\n`);
  if (text.trim() === clusterId) return;
  throw new RobustError(
    'DATA_FOREIGN',
    `${path} holds data of the cluster ${text.trim()}, but the metadata belongs to ${clusterId}`,
    { hint: 'Check meta in the config, or use an empty data directory' },
  );
}

/**
 * Checks a directory that has no metadata for signs that the node was part of a cluster. If there are any, returns the
 * error to refuse the directory with.
 */
export async function leftoverClusterDataError(
  path: string,
  journalDir: string = join(path, 'engines', 'journal'),
): Promise<RobustError | undefined> {
  const clusterId = (await readIfExists(join(path, 'CLUSTER')))?.trim() ?? '';
  if (clusterId === '' && !(await hasFiles(journalDir))) return undefined;
  const what = clusterId === '' ? `${journalDir} holds a journal` : `it holds data of the cluster ${clusterId}`;
  return new RobustError('DATA_FOREIGN', `${path} has no metadata, but ${what}`, {
    hint: 'Mount or restore the rest of the data directory. If it is lost and other nodes remain: run `robust-server cluster remove ID --machine-is-off` on one of them, then start this one with `robust-server cluster join HOST:PORT --token-file FILE`, empty data and journal directories, and no node.id',
  });
}

export async function hasFiles(dir: string): Promise<boolean> {
  try {
    return (await readdir(dir)).some((name) => name !== 'lost+found');
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return false;
    throw error;
  }
}

/** Writes the file atomically, even if the power fails. */
export async function writeAtomically(path: string, file: string, text: string): Promise<void> {
  const tempFile = `${file}.new`;
  await using handle = await openFile(tempFile, 'w', 0o600);
  await handle.writeFile(text);
  await handle.datasync();
  await rename(tempFile, file);
  await nodeFileSystem.syncDirectory(path);
}

async function readIfExists(file: string): Promise<string | undefined> {
  try {
    return await readFile(file, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

export function raftDirOf(path: string): string {
  return join(path, 'raft');
}

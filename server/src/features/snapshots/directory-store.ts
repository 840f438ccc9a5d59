import { chmod, mkdir, readdir, rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { type BlobStore, isDiskFull, nodeFileSystem, type Random, StorageError } from '@robustmq/core';
import { openFile } from '@robustmq/core/internal/runtime';

export interface DirectoryUse {
  /** For messages. The directory's setting is `<noun>s.dir`. */
  readonly noun: string;
  /** A command that frees space. */
  readonly pruneCommand: string;
  /** The mode of new folders, regardless of the umask. Files get its read and write bits. Absent: private. */
  folderMode?(): Promise<number>;
}

const PRIVATE_FOLDER = 0o700;
/** Snapshots contain every record and the password keys, so only their owner may read them. */
const SNAPSHOTS: DirectoryUse = { noun: 'snapshot', pruneCommand: 'snapshot prune' };

/** Stores named files in a directory. */
export function directoryStore(root: string, random: Random, use: DirectoryUse = SNAPSHOTS): BlobStore {
  const attempt = async <T>(path: string, work: () => Promise<T>, ifMissing?: () => T): Promise<T> => {
    try {
      return await work();
    } catch (cause) {
      const { code } = cause as NodeJS.ErrnoException;
      if (code === 'ENOENT' && ifMissing !== undefined) return ifMissing();
      const details = { where: path, outcome: 'none', cause } as const;
      if (!isDiskFull(cause))
        throw new StorageError('IO_ERROR', `the ${use.noun} directory can't be used (${code})`, {
          ...details,
          hint: `Check ${use.noun}s.dir, and that this user can access it`,
        });
      throw new StorageError('DISK_FULL', `the ${use.noun} disk is full`, {
        ...details,
        hint: `Free space there, for instance with \`robust-server ${use.pruneCommand}\``,
      });
    }
  };
  const at = (name: string): string => join(root, name);
  return {
    where: root,
    put: (name, bytes) =>
      attempt(at(name), async () => writeAtomically(at(name), bytes, random, await use.folderMode?.())),
    get: (name, maxBytes) =>
      attempt<Uint8Array | undefined>(
        at(name),
        () => readAtMost(at(name), maxBytes),
        () => undefined,
      ),
    list: (folder) =>
      attempt(
        at(folder),
        () => readdir(at(folder)),
        () => [],
      ),
    delete: (name) =>
      attempt(
        at(name),
        async () => {
          await rm(at(name), { force: true });
          // a deleted manifest must not reappear after its data is gone
          await nodeFileSystem.syncDirectory(dirname(at(name)));
        },
        () => {},
      ),
    close: async () => {},
  };
}

async function writeAtomically(path: string, bytes: Uint8Array, random: Random, mode = PRIVATE_FOLDER): Promise<void> {
  const folder = dirname(path);
  const first = await mkdir(folder, { recursive: true, mode });
  if (first !== undefined)
    for (let made = folder; made.length >= first.length; made = dirname(made)) {
      if (mode !== PRIVATE_FOLDER) await chmod(made, mode).catch(ignoreFixedModes);
      await nodeFileSystem.syncDirectory(dirname(made));
    }
  // the temporary name is not a valid snapshot name; an empty file is created atomically, so it needs no temporary file
  const tempFile = bytes.length === 0 ? path : join(folder, `.${basename(path)}.${random.uuid()}`);
  try {
    {
      await using handle = await openFile(tempFile, 'w', 0o600);
      if (mode !== PRIVATE_FOLDER) await handle.chmod(mode & 0o666).catch(ignoreFixedModes);
      await handle.writeFile(bytes);
      await handle.datasync();
    }
    await rename(tempFile, path);
  } catch (error) {
    await rm(tempFile, { force: true }).catch(() => {});
    throw error;
  }
  await nodeFileSystem.syncDirectory(folder);
}

/** Some network file systems take all modes from their mount options. */
function ignoreFixedModes(error: NodeJS.ErrnoException): void {
  if (!['EPERM', 'ENOTSUP', 'ENOSYS'].includes(error.code ?? '')) throw error;
}

async function readAtMost(path: string, maxBytes: number): Promise<Uint8Array> {
  await using handle = await openFile(path, 'r');
  const bytes = Buffer.allocUnsafe(Math.min((await handle.stat()).size, maxBytes));
  for (let at = 0; at < bytes.length;) {
    const { bytesRead } = await handle.read(bytes, at, bytes.length - at, at);
    if (bytesRead === 0) return bytes.subarray(0, at);
    at += bytesRead;
  }
  return bytes;
}

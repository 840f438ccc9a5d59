import { readFile, rename, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock, Timer } from '../world.ts';
import { nodeFileSystem } from './node-file-system.ts';
import { openFile } from './open-file.ts';

/**
 * When a directory is suspected of being restored from a backup. `copies`: its files were copied. `unclean`: also after
 * every stop that was not clean, because a block-level snapshot of a running node looks like a crash. `off`: never, and
 * an earlier suspicion is dropped.
 */
export type RestoreCheck = 'copies' | 'unclean' | 'off';

/** Tells whether a directory is the one that the last process used, or a copy that may be older. */
export interface DirectoryMarker {
  /** Stays true across restarts until {@link trust} is called. */
  readonly isCopy: boolean;
  /** Call it once the contents have been compared with the other nodes. */
  trust(): Promise<void>;
  /** Records a clean stop. Call it after the last write to the directory. */
  close(): Promise<void>;
}

export interface DatedMarker extends DirectoryMarker {
  /** For a directory that was opened as a copy: a wall time in ms before which it was made. Long ago if unknown. */
  readonly copiedBefore: number | undefined;
  /** Sets `isCopy` at once, unless the check is `off`. For a directory that other nodes know to be out of date. */
  distrust(): Promise<void>;
}

const FILE = 'MARKER';
/**
 * A restore into the existing directory, as rsync does it, skips unchanged files. Replacing the marker regularly makes
 * it one of the changed files.
 */
const RENEW_MS = 10_000;
/** Allows for a late renewal. */
const MAX_AGE_MS = 1.5 * RENEW_MS;

interface Identity {
  readonly inode: string;
  /** Birth time in ns. Absent where the system reports the change time instead. */
  readonly born?: string;
}

interface Contents extends Identity {
  readonly isRunning: boolean;
  readonly isCopy: boolean;
  /** Wall time of the last renewal, in ms. A copy keeps the original's until it is trusted. */
  readonly at: number;
}

/**
 * The marker is a file that records its own inode number and birth time, which a copy cannot preserve. A missing marker
 * is created and trusted. The caller must hold the directory's lock. A marker that cannot be written, as on a full
 * disk, is not an error: the previous one stays valid.
 */
export async function openDirectoryMarker(
  dir: string,
  { check, clock }: { readonly check: RestoreCheck; readonly clock: Clock },
): Promise<DatedMarker> {
  const suspect = check === 'off' ? undefined : await readIfSuspect(join(dir, FILE), check);
  const renewedAt = suspect?.at ?? 0;
  let isCopy = suspect !== undefined;
  let isRunning = true;
  let timer: Timer | undefined;
  let writing = Promise.resolve();
  const save = (): Promise<void> => {
    writing = writing
      .then(() => replace(dir, { isRunning, isCopy, at: isCopy ? renewedAt : clock.wall() }))
      .catch(() => {});
    return writing;
  };
  const renew = async (): Promise<void> => {
    await save();
    if (isRunning) timer = clock.timer(RENEW_MS, () => void renew());
  };
  await renew();
  return {
    copiedBefore: suspect && renewedAt + MAX_AGE_MS,
    get isCopy() {
      return isCopy;
    },
    trust: async () => {
      isCopy = false;
      if (isRunning) await save();
    },
    distrust: async () => {
      if (check === 'off') return;
      isCopy = true;
      if (isRunning) await save();
    },
    close: async () => {
      if (!isRunning) return;
      isRunning = false;
      timer?.cancel();
      await save();
    },
  };
}

async function readIfSuspect(path: string, check: RestoreCheck): Promise<Partial<Contents> | undefined> {
  let stored: Partial<Contents> | null;
  try {
    stored = JSON.parse(await readFile(path, 'utf8'));
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? undefined : {};
  }
  const { inode, born } = await identityOf(path);
  if (stored?.inode !== inode || (stored.born ?? born) !== born) return stored ?? {};
  return stored.isCopy === true || (check === 'unclean' && stored.isRunning === true) ? stored : undefined;
}

async function replace(dir: string, state: Omit<Contents, keyof Identity>, withBirthTime = true): Promise<void> {
  const path = join(dir, FILE);
  const draft = `${path}.new`;
  const file = await openFile(draft, 'w', 0o600);
  let identity: Identity;
  try {
    const { inode, born } = await identityOf(draft);
    identity = withBirthTime ? { inode, born } : { inode };
    await file.writeFile(`${JSON.stringify({ ...identity, ...state })}\n`);
    await file.datasync();
  } finally {
    await file.close();
  }
  await rename(draft, path);
  await nodeFileSystem.syncDirectory(dir);
  if (withBirthTime && (await identityOf(path)).born !== identity.born) await replace(dir, state, false);
}

async function identityOf(path: string): Promise<Required<Identity>> {
  const { ino, birthtimeNs } = await stat(path, { bigint: true });
  return { inode: String(ino), born: String(birthtimeNs) };
}

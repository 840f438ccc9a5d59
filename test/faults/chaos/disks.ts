import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { appendFile, mkdir, readFile, rm, stat, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
const NOT_SYNCED = 'written, and never synced';

/**
 * An ext4 file system for each node, on a loop device. A disk is identified by its mount point, and its image is stored
 * next to that.
 */
export class Disks {
  readonly #mounted = new Set<string>();

  /** @returns undefined if this machine cannot mount a disk or simulate a power cut */
  static async open(folder: string): Promise<Disks | undefined> {
    const disks = new Disks();
    const probe = join(folder, 'probe');
    try {
      await disks.make(probe);
      await disks.cutPower(probe);
      await disks.discard(probe);
      return disks;
    } catch (error) {
      console.log(`${error}`);
      await disks.discard(probe).catch(() => {}); // it may never have been mounted
      return undefined;
    }
  }

  async make(disk: string, size = '2G'): Promise<void> {
    await mkdir(disk);
    await run('mkfs.ext4', ['-q', '-m', '0', '-E', 'lazy_journal_init=1', `${disk}.img`, size]);
    await mount(disk);
    this.#mounted.add(disk);
  }

  async discard(disk: string): Promise<void> {
    await run('umount', [disk]);
    this.#mounted.delete(disk);
    await rm(`${disk}.img`);
  }

  async unmountAll(): Promise<void> {
    for (const disk of this.#mounted) await run('umount', [disk]);
    this.#mounted.clear();
  }

  async discardAll(): Promise<void> {
    for (const disk of this.#mounted) await this.discard(disk);
  }

  /**
   * Shuts the file system down without writing its cache or journal, and remounts it, which loses all unsynced data.
   * The disk must not be in use.
   */
  async cutPower(disk: string): Promise<void> {
    await assertMounted(disk);
    const canary = join(disk, 'canary');
    await appendFile(canary, NOT_SYNCED);
    await run('xfs_io', ['-x', '-c', 'shutdown', disk]);
    await run('umount', [disk]);
    await mount(disk);
    if ((await readFile(canary, 'utf8').catch(() => '')) === NOT_SYNCED)
      console.log(`${disk}: a file that was not synced has outlived the power cut`);
    await rm(canary, { force: true });
  }

  /** Fills the disk with a ballast file, leaving `leftBytes` free. */
  async whileFull(disk: string, leftBytes: number, meanwhile: () => Promise<unknown>): Promise<void> {
    await assertMounted(disk);
    // a running node would release its own ballast, and then have space again
    if (leftBytes === 0) await rm(join(disk, 'data', 'BALLAST'), { force: true });
    const ballast = join(disk, 'ballast');
    const { blocks, bavail, bsize } = await statfs(disk);
    // ext4 keeps the partial allocation when it runs out of space
    await run('fallocate', ['-l', `${leftBytes === 0 ? blocks * bsize : bavail * bsize - leftBytes}`, ballast]).catch(
      () => {},
    );
    await meanwhile();
    await rm(ballast);
  }

  /** While the callback runs, every write blocks without an error. */
  async whileHung(disk: string, meanwhile: () => Promise<unknown>): Promise<void> {
    await assertMounted(disk);
    // A process that is blocked on a frozen file system cannot be killed, so an interrupted run must thaw it too.
    const thaw = (): void => void spawnSync('fsfreeze', ['--unfreeze', disk]);
    process.on('exit', thaw);
    try {
      await run('fsfreeze', ['--freeze', disk]);
      await meanwhile();
    } finally {
      thaw();
      process.off('exit', thaw);
    }
  }

  /**
   * Each write waits up to `delayMs`: the file system is frozen, and is thawed at that interval just long enough for
   * the waiting writes.
   */
  async whileSlow(disk: string, delayMs: number, meanwhile: () => Promise<unknown>): Promise<void> {
    await this.whileHung(disk, async () => {
      // A single xfs_io process thaws and freezes. Starting a process for each command would leave gaps in which the
      // disk is fast.
      const io = spawn('xfs_io', ['-x', disk], { stdio: ['pipe', 'ignore', 'inherit'] });
      const exited = once(io, 'exit');
      const timer = setInterval(() => io.stdin.write('thaw\nfreeze\n'), delayMs);
      const kill = (): void => void io.kill('SIGKILL');
      process.prependListener('exit', kill);
      try {
        await meanwhile();
      } finally {
        clearInterval(timer);
        io.stdin.end();
        await exited;
        process.off('exit', kill);
      }
    });
  }
}

async function mount(disk: string): Promise<void> {
  // these options keep ext4 from writing earlier than a program requests
  await run('mount', ['-o', 'loop,noinit_itable,noauto_da_alloc,commit=300', `${disk}.img`, disk]);
}

/** Throws unless the disk is mounted, because the fault would otherwise hit the machine's own file system. */
async function assertMounted(disk: string): Promise<void> {
  if ((await stat(disk)).dev === (await stat(dirname(disk))).dev) throw new Error(`${disk} is not mounted`);
}

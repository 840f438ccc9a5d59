import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { NotTested } from '../check.ts';
import { withTempDir } from '../faults/scratch.ts';

export const SYNC_CALLS = 'fsync,fdatasync,msync';
/** A question mark lets strace skip a call that this architecture lacks. */
export const WRITE_CALLS: string = [
  SYNC_CALLS,
  'sync,syncfs,write,writev,pwrite64,pwritev,?pwritev2,?copy_file_range,?sendfile,sendto,sendmsg,?mmap',
  '?open,?creat,openat,?mkdir,mkdirat,?rename,?renameat,?renameat2,?link,linkat,?unlink,unlinkat',
  'ftruncate,?io_uring_setup,io_submit',
].join();

const FORMAT = ['-f', '-y', '-xx', '-s', '0', '-e', 'signal=none'];

/** @throws NotTested if strace is missing or may not trace */
export async function requireStrace(): Promise<void> {
  try {
    await promisify(execFile)('strace', ['-f', '--seccomp-bpf', '-e', 'trace=fsync', process.execPath, '--version']);
  } catch (cause) {
    const remedy =
      Object(cause).code === 'ENOENT' ? 'install strace, on Linux' : 'allow ptrace, and use strace 5.3 or later';
    throw new NotTested(`system calls cannot be traced: ${remedy}`, { cause });
  }
}

/** Gives `use` the command under which to start a program. @returns the trace */
export function traced(options: readonly string[], use: (command: string[]) => Promise<void>): Promise<string> {
  return withTempDir('trace', async (dir) => {
    const output = join(dir, 'trace');
    await use(['strace', ...FORMAT, '-o', output, ...options]);
    return await readFile(output, 'latin1');
  });
}

/** Attaches strace to a child of this process while `use` runs. @returns the trace */
export function attached(
  { pid }: { readonly pid: number | undefined },
  options: readonly string[],
  use: () => Promise<unknown>,
): Promise<string> {
  return traced([...options, '-p', String(pid)], async ([, ...args]) => {
    const strace = spawn('strace', args, { stdio: ['ignore', 'ignore', 'pipe'] });
    const closed = once(strace, 'close').then(() => false);
    let stderr = '';
    const ready = new Promise<boolean>((resolve) =>
      strace.stderr.on('data', (text: Buffer) => {
        stderr += text;
        if (/Process \d+ attached/.test(stderr)) resolve(true);
      }),
    );
    if (!(await Promise.race([ready, closed])))
      throw new NotTested('strace may not attach to a process: it needs kernel.yama.ptrace_scope=0 or CAP_SYS_PTRACE');
    try {
      await use();
    } finally {
      strace.kill('SIGTERM');
      await closed;
    }
  });
}

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';

/** Makes system calls of running nodes fail, with strace. Unlike a failing device, this leaves ext4 mounted. */
export class SystemCalls {
  /** @returns undefined if this machine cannot trace processes */
  static open(): SystemCalls | undefined {
    return spawnSync('strace', ['-o', '/dev/null', 'true']).status === 0 ? new SystemCalls() : undefined;
  }

  /** @param calls names separated by commas */
  async whileFailing(pids: number[], calls: string, code: string, meanwhile: () => Promise<unknown>): Promise<void> {
    const targets = pids.flatMap((pid) => ['-p', `${pid}`]);
    const faults = ['-e', `trace=${calls}`, '-e', `inject=${calls}:error=${code}`];
    const strace = spawn('strace', ['-f', '-qq', '-o', '/dev/null', ...faults, ...targets], { stdio: 'inherit' });
    const exited = once(strace, 'exit');
    try {
      await meanwhile();
    } finally {
      strace.kill();
      await exited;
    }
  }
}

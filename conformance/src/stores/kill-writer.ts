import { fork } from 'node:child_process';
import { once } from 'node:events';
import { systemClock, type Timer } from '@robustmq/core';
import type { WriterStart } from './writing-child.ts';

const CHILD = new URL(import.meta.url.endsWith('.ts') ? './writing-child.ts' : './writing-child.js', import.meta.url);
const MAX_LIFETIME_MS = 40_000;

/**
 * Runs a writer until it kills itself, or kills it `delayMs` after its first write.
 * @returns the last version that was acknowledged
 */
export async function killWriter(start: WriterStart, delayMs: number): Promise<number> {
  const child = fork(CHILD, [], {
    stdio: ['ignore', 'ignore', 'pipe', 'pipe', 'ipc'],
    serialization: 'advanced',
    execArgv: [],
    timeout: MAX_LIFETIME_MS,
    killSignal: 'SIGKILL',
  });
  let stderr = '';
  let writes = 0;
  let timer: Timer | undefined;
  child.stderr?.on('data', (text: Buffer) => {
    stderr = `${stderr}${text}`.slice(-4000);
  });
  child.stdio[3]?.on('data', (marks: Buffer) => {
    writes += marks.length;
    timer ??= systemClock.timer(delayMs, () => child.kill('SIGKILL'));
  });
  child.send(start, () => {}); // a failed send shows as a process without writes
  await once(child, 'close').finally(() => timer?.cancel());
  const acknowledged = start.first + writes - 1;
  if (writes > 0 && (child.killed || acknowledged === start.last)) return acknowledged;
  throw new Error(`the writing process failed: ${stderr}`);
}

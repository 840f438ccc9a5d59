import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

/**
 * Sends SIGSTOP and waits until every thread has stopped. A thread on another core may otherwise keep responding for a
 * moment.
 */
export async function stopProcess(pid: number): Promise<void> {
  process.kill(pid, 'SIGSTOP');
  while (!states(pid).every((state) => state === 'T')) await sleep(1);
}

function states(pid: number): string[] {
  const tasks = `/proc/${pid}/task`;
  return readdirSync(tasks).map((thread) => {
    const stat = readFileSync(`${tasks}/${thread}/stat`, 'latin1');
    // the state follows the thread's name, which may contain any character
    return stat.charAt(stat.lastIndexOf(')') + 2);
  });
}

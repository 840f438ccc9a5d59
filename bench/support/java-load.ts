import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { Latencies } from './latencies.ts';
import type { Load } from './load.ts';

/** Extra time allowed for startup and for the last messages of a turn. */
const GRACE_SECONDS = 120;

/**
 * Starts a Java client that lives through all turns, so that its code stays compiled. For each line of its input, it
 * works for that many seconds, and prints `counted AMOUNT SECONDS`.
 */
export function javaLoad(args: readonly (string | number)[], cleanUp: () => Promise<void>): Load {
  const child = spawn('java', ['-XX:+UseSerialGC', ...args.map(String)]);
  const ended = once(child, 'close');
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  let log = '';
  const record = (text: unknown): void => {
    log = `${log}${text}`.slice(-4000);
  };
  child.stderr.on('data', record);
  child.stdin.on('error', record);
  return {
    pids: child.pid === undefined ? [] : [child.pid],
    async run(seconds) {
      using _deadline = setTimeout(() => child.kill('SIGKILL'), (seconds + GRACE_SECONDS) * 1000);
      child.stdin.write(`${seconds}\n`);
      for (let line = await lines.next(); !line.done; line = await lines.next()) {
        const [word, amount, took] = line.value.split(' ');
        if (word === 'counted')
          return { amount: Number(amount), seconds: Number(took), latencies: new Latencies(), lost: 0 };
      }
      await ended;
      throw new Error(`The Java client failed or timed out:\n${log}`);
    },
    async close() {
      child.kill('SIGKILL');
      await ended;
      await cleanUp();
    },
  };
}

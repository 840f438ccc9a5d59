import { MessageChannel } from 'node:worker_threads';

/**
 * Keeps the process alive during `run`. Our timers are unref'd, so a command waiting on one would otherwise exit
 * silently.
 */
export async function keepAlive<T>(run: () => Promise<T>): Promise<T> {
  const { port1: alive } = new MessageChannel();
  alive.ref();
  try {
    return await run();
  } finally {
    alive.close();
  }
}

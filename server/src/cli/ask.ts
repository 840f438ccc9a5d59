import { once } from 'node:events';
import type { Io } from './command.ts';

export function isInteractive({ stdin, isTerminal }: Io): boolean {
  return stdin.isTTY === true && isTerminal === true;
}

/** Asks on the terminal. Ctrl+C and the end of input mean no. */
export async function askYesOrNo(io: Io, question: string): Promise<boolean> {
  if (io.signal.aborted) return false;
  const interrupted = once(io.signal, 'abort').then(() => undefined);
  io.error(`${question} [y/N] `);
  // a terminal delivers one line at a time
  const line = await Promise.race([io.stdin[Symbol.asyncIterator]().next(), interrupted]);
  return /^y(es)?$/i.test(`${Buffer.from(line?.value ?? '')}`.trim());
}

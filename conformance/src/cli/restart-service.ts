import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, open, readFile, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { Inconclusive, NotTested, type ServiceControl } from '../check.ts';
import type { ServiceAddress } from '../service-world.ts';

const DAYS_PLACEHOLDER = '{days}';
const SHOWN_CHARS = 2000;
const DISCONNECT_MS = 1000;

/**
 * Builds a service control from the user's command. It can set the clock only if the command contains
 * {@link DAYS_PLACEHOLDER}.
 */
export function serviceControlFor(command: string | undefined, address?: ServiceAddress): ServiceControl {
  if (command === undefined) return {};
  const run = (days: number): Promise<void> => runInShell(command.replaceAll(DAYS_PLACEHOLDER, String(days)));
  const restartService = (): Promise<void> => (address === undefined ? run(0) : observeRestart(address, () => run(0)));
  return { restartService, ...(command.includes(DAYS_PLACEHOLDER) ? { restartServiceAhead: run } : {}) };
}

/** @throws NotTested if a connection to the service outlives the command */
async function observeRestart({ host, port }: ServiceAddress, restart: () => Promise<void>): Promise<void> {
  const socket = connect({ host, port }).resume();
  const closed = once(socket, 'close').catch(() => {});
  try {
    await once(socket, 'connect');
    await restart();
    if (!(await settlesWithin(systemClock, DISCONNECT_MS, closed)))
      throw new NotTested('a connection to the service stayed open: make --restart-service kill that service');
  } finally {
    socket.destroy();
  }
}

/**
 * Output goes to a file, because a process that the command leaves in the background keeps writing and nobody would
 * drain a pipe.
 * @throws if the command fails, with its output
 */
async function runInShell(command: string): Promise<void> {
  const dir = await mkdtemp(join(tmpdir(), 'robust-restart-'));
  const outputPath = join(dir, 'output');
  const output = await open(outputPath, 'w');
  try {
    // the service outlives the directory of this run's cache
    const env = { ...process.env, NODE_COMPILE_CACHE: undefined };
    const child = spawn(command, { shell: true, env, stdio: ['ignore', output.fd, output.fd] });
    const [code, signal] = (await once(child, 'exit')) as [number | null, string | null];
    if (code === 0) return;
    const text = (await readFile(outputPath, 'utf8')).trim().slice(-SHOWN_CHARS);
    throw new Inconclusive(
      `the command of --restart-service ended with ${signal ?? code}: ${text === '' ? command : text}`,
    );
  } finally {
    await output.close();
    await rm(dir, { recursive: true });
  }
}

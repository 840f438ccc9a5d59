import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../free-port.ts';

export interface Mosquitto {
  /** On 127.0.0.1. */
  readonly port: number;
  readonly pid: number;
  stop(): Promise<void>;
}

const START_MS = 30_000;

/** Starts a real mosquitto. `lines` are added to its configuration file, for example to define bridges. */
export async function startMosquitto(lines: readonly string[] = [], atPort?: number): Promise<Mosquitto> {
  const port = atPort ?? (await freePort());
  const directory = await mkdtemp(join(tmpdir(), 'robust-mosquitto-'));
  const config = join(directory, 'mosquitto.conf');
  await writeFile(config, [`listener ${port} 127.0.0.1`, 'allow_anonymous true', ...lines, ''].join('\n'));
  // Debian installs it in /usr/sbin, which is only on root's PATH
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };
  const child = spawn('mosquitto', ['-c', config], { env, stdio: ['ignore', 'ignore', 'pipe'] });
  let log = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    log = (log + text).slice(-4000);
  });
  const stop = async (): Promise<void> => {
    if (child.exitCode === null && child.kill()) await once(child, 'exit');
    await rm(directory, { recursive: true });
  };
  if (await waitUntilListening(port, child)) return { port, pid: child.pid ?? -1, stop };
  await stop();
  throw new Error(`mosquitto did not start:\n${log}`);
}

async function waitUntilListening(port: number, child: ChildProcess): Promise<boolean> {
  const end = performance.now() + START_MS;
  while (child.exitCode === null && performance.now() < end) {
    const socket = connect(port, '127.0.0.1');
    const isOpen = await once(socket, 'connect').then(
      () => true,
      () => false,
    );
    socket.destroy();
    if (isOpen) return true;
    await sleep(20);
  }
  return false;
}

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { condaProgram } from '../../../tools/install/install.ts';
import { freePort } from '../free-port.ts';

/** Starts a real Valkey that syncs each write. `stop` deletes its data. */
export async function startValkey(): Promise<{ host: string; port: number; stop(): Promise<void> }> {
  const [host, port] = ['127.0.0.1', await freePort()];
  const dir = await mkdtemp(join(tmpdir(), 'robust-valkey-'));
  const flags = ['--bind', host, '--port', `${port}`, '--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
  const child = spawn(condaProgram('valkey', 'valkey-server'), flags, {
    cwd: dir,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const closed = once(child, 'close').catch(() => {});
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await closed;
    await rm(dir, { recursive: true });
  };
  for await (const line of createInterface(child.stdout))
    if (line.includes('Ready to accept connections')) {
      child.stdout.resume();
      return { host, port, stop };
    }
  await stop();
  throw new Error('Valkey did not start: run tools/install/valkey.sh');
}

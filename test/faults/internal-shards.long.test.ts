import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { InternalState, internalShards } from '../support/internal-state.ts';
import { BIN, ServerProcess } from '../support/server-process.ts';

const cli = (...args: string[]) => promisify(execFile)(BIN, args);

test('all protocols keep their state in 100 internal shards through restarts and a restore with other settings', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-internal-shards-'));
  const snapshots = `snapshots.dir=${join(folder, 'snapshots')}`;
  const servers: ServerProcess[] = [];
  onTestFinished(async () => {
    await Promise.all(servers.map((server) => server.kill()));
    await rm(folder, { recursive: true, force: true });
  });
  const start = async (data: string, ...sets: string[]): Promise<ServerProcess> => {
    const server = new ServerProcess({
      data: join(folder, data),
      amqp: true,
      rocketmq: true,
      sets: [snapshots, ...sets],
    });
    servers.push(server);
    await server.ready();
    return server;
  };
  const state = new InternalState();
  const check = async ({ ports }: ServerProcess): Promise<void> => {
    await state.check(ports);
    expect(await internalShards(ports)).toEqual(Array(7).fill(100));
  };

  const first = await start('data', 'storage.internalShards=100');
  await state.write(first.ports);
  await first.stop();

  const restarted = await start('data');
  await check(restarted);
  expect(restarted.log).not.toContain('storage.internalShards');
  await restarted.kill();

  const recovered = await start('data', 'storage.internalShards=3');
  expect(recovered.log).toContain('storage.internalShards is ignored');
  await check(recovered);
  await cli('snapshot', 'create', 'one', '--admin', `http://127.0.0.1:${recovered.ports.admin}`);
  await recovered.kill();

  const other = 'storage.internalShards=5';
  await cli('snapshot', 'restore', 'one', '--data', join(folder, 'restored'), '--set', snapshots, '--set', other);
  await check(await start('restored', other));
});

test.each([0, 101])('%i internal shards are refused', async (count) => {
  await expect(cli('check', '--set', `storage.internalShards=${count}`)).rejects.toThrow(/storage\.internalShards/);
});

import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFailed, test } from 'vitest';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { BIN } from '../../support/server-process.ts';
import { POSTGRES_ENGINE, startPostgres } from '../../support/servers/postgres.ts';
import { ShardLoad } from './shard-load.ts';

const server = await startPostgres();
const folder = await mkdtemp(join(tmpdir(), 'robust-postgres-nodes-'));
const settings = JSON.stringify({ use: POSTGRES_ENGINE, ...server.login, table: 'robustmq' });
const nodes = new ClusterNodes({ folder, sets: [`engines.pg=${settings}`, 'defaults.engine=pg'] });
const loads = [0, 1, 2].map((shard) => new ShardLoad(nodes, 'orders', shard));
const progress = () => Promise.all(loads.map((load) => load.progress()));

beforeAll(async () => {
  await nodes.begin();
  await nodes.command(1, 'topic', 'create', 'orders', '--shards', '3');
});

afterAll(async () => {
  await nodes.close();
  await server.stop();
  await rm(folder, { recursive: true });
});

/** Runs `fault` while each node writes one shard. Writes must then resume, and every record must be stored once. */
async function expectSurvives(fault: () => Promise<unknown>): Promise<void> {
  onTestFailed(() => console.error(nodes.log));
  for (const id of nodes.ids) await nodes.move('orders', id - 1, id);
  for (const load of loads) load.start();
  try {
    await progress();
    await fault();
    await progress();
  } finally {
    await Promise.all(loads.map((load) => load.stop()));
  }
  for (const load of loads) await load.expectStored();
}

test('three nodes write to one table, and exchange their shards', async () => {
  await expectSurvives(async () => {
    for (const id of nodes.ids) await nodes.move('orders', id % 3, id);
  });
  const [{ count }] = await server.query("SELECT count(*) FROM robustmq WHERE position('record 0' IN value) > 0");
  expect(Number(count)).toBeGreaterThanOrEqual(loads.length);
});

test('kill -9 of PostgreSQL loses no acknowledged record', () =>
  expectSurvives(async () => {
    for (let round = 0; round < 3; round++) {
      await server.kill();
      await server.start();
      await progress();
    }
  }));

test('after kill -9 of an owner, the other nodes serve all its records', async () => {
  await expectSurvives(() => nodes.node(1).kill());
  await nodes.start(1);
});

test('kill -9 of an owner and of PostgreSQL together loses no acknowledged record', async () => {
  await expectSurvives(async () => {
    await Promise.all([nodes.node(2).kill(), server.kill()]);
    await server.start();
  });
  await nodes.start(2);
});

test('an owner that was paused does not overwrite the records of its successor', () =>
  expectSurvives(async () => {
    await nodes.node(3).pause();
    await progress().finally(() => nodes.node(3).resume());
  }));

test('the password appears in no printed configuration, Admin API response or log', async () => {
  const print = ['config', 'print', '--origin', '--set', `engines.pg=${settings}`];
  const { stdout } = await promisify(execFile)(BIN, print, { cwd: folder });
  const engines = await nodes.admin(1, 'GET', 'engines');
  const logs = await Promise.all(nodes.ids.map((id) => readFile(join(folder, `${id}.log`), 'utf8')));
  expect(stdout).toContain(`${server.login.port}`);
  expect([stdout, engines, ...logs].join()).not.toContain(server.login.password);
});

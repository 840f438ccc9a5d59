/** Direct writes wait for the last old node. An old release then refuses a crashed node, but opens a stopped one. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { BIN } from '../../support/server-process.ts';
import { until } from '../../support/wait.ts';
import { requireRelease } from './release.ts';

const oldBin = requireRelease();
const folder = await mkdtemp(join(tmpdir(), 'robust-direct-writes-'));
const nodes = new ClusterNodes({ folder, sets: [] });
const sent: string[] = [];
try {
  nodes.install(3, oldBin);
  await nodes.begin();
  await nodes.command(1, 'topic', 'create', 'large', '--shards', '1');
  for (let count = 0; count < 5; count++) produce();
  assert.deepEqual([await formatOf(1), await formatOf(2)], [1, 1]);

  await nodes.stop(3);
  await startWith(3, BIN);
  await until('direct writes on all nodes', async () => {
    produce();
    return (await Promise.all(nodes.ids.map(hasWrittenDirectly))).every(Boolean);
  });
  await nodes.kill();
  await Promise.all([startWith(2, BIN), startWith(3, BIN)]);
  await assert.rejects(startWith(1, oldBin), /FORMAT_TOO_NEW/);

  await startWith(1, BIN);
  await expectAllRecords();
  produce();
  for (const id of nodes.ids) await nodes.stop(id);
  assert.deepEqual(await Promise.all(nodes.ids.map(formatOf)), [1, 1, 1]);
  await Promise.all(nodes.ids.map((id) => startWith(id, oldBin)));
  await expectAllRecords();
  console.log('ok: direct writes start after the upgrade, survive kill -9, and allow a rollback after a clean stop');
} catch (error) {
  console.error(nodes.log);
  throw error;
} finally {
  await nodes.close();
  await rm(folder, { recursive: true });
}

function startWith(id: number, bin: string): Promise<void> {
  nodes.install(id, bin);
  return nodes.start(id);
}

function kcat(flags: readonly string[], input = ''): string {
  const target = ['-b', `127.0.0.1:${nodes.portsOf(1).kafka}`, '-t', 'large'];
  return execFileSync('kcat', [...target, ...flags], { input, encoding: 'utf8', maxBuffer: 1 << 30, timeout: 60_000 });
}

function produce(): void {
  const line = `${`${sent.length};`.padEnd(300_000, 'x')}\n`;
  kcat(['-P', '-X', 'enable.idempotence=true'], line);
  sent.push(line);
}

async function expectAllRecords(): Promise<void> {
  await nodes.allUp();
  assert.ok(kcat(['-C', '-q', '-e', '-o', 'beginning']) === sent.join(''), 'the records differ from those sent');
}

async function formatOf(id: number): Promise<number> {
  return Number(/\d+/.exec(await readFile(join(nodes.dataOf(id), 'engines/journal/INSTANCE'), 'utf8')));
}

async function hasWrittenDirectly(id: number): Promise<boolean> {
  return /^robust_direct_write_bytes_total\{.*"journal".*\} [1-9]/m.test(await nodes.admin(id, 'GET', '/metrics'));
}

/** A disposable broker is refused until the last node of an earlier release has been upgraded. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { BIN, ServerProcess } from '../../support/server-process.ts';
import { requireRelease } from './release.ts';

const folder = await mkdtemp(join(tmpdir(), 'robust-mixed-disposable-'));
const nodes = new ClusterNodes({ folder, sets: [], bin: requireRelease() });
const brokers: ServerProcess[] = [];
try {
  nodes.install(1, BIN);
  nodes.install(2, BIN);
  await nodes.begin();
  await nodes.allUp();
  await assertRefused(viaJoin(1), /ROLES_INVALID.*node 3 runs an older release, which does not support/s);
  await assertRefused(viaAddrs(3, 2, 1), /ROLES_INVALID.*node 3 runs an older release, which does not support/s);
  for (const spawn of [viaJoin, viaAddrs])
    await assertRefused(spawn(3), /ROLES_INVALID.*the node at \S+ runs a release that does not support/s);
  const ids = async () => (await nodes.status(1)).nodes.map(({ id }) => id);
  assert.deepEqual(await ids(), [1, 2, 3]);

  await nodes.stop(3);
  nodes.install(3, BIN);
  await nodes.start(3);
  await nodes.allUp();
  await viaAddrs(3, 2, 1).ready();
  assert.deepEqual(await ids(), [1, 2, 3, 1_000_000]);
  console.log('ok: a disposable broker is refused by a cluster with an old node, and joins after the upgrade');
} catch (error) {
  console.error(nodes.log, brokers.at(-1)?.log);
  throw error;
} finally {
  await Promise.all([nodes.close(), ...brokers.map((broker) => broker.kill())]);
  await rm(folder, { recursive: true });
}

function viaJoin(id: number): ServerProcess {
  return spawnBroker(nodes.joinFlags(id), []);
}

function viaAddrs(...ids: number[]): ServerProcess {
  const addrs = ids.map((id) => `127.0.0.1:${nodes.portsOf(id).meta}`);
  return spawnBroker(['--token-file', join(folder, 'token')], [`meta.addrs=${addrs}`]);
}

function spawnBroker(flags: readonly string[], ownSets: readonly string[]): ServerProcess {
  const sets = ['roles=[broker]', 'node.disposable=true', ...ownSets];
  const broker = new ServerProcess({ data: join(folder, 'broker'), flags, sets });
  brokers.push(broker);
  return broker;
}

async function assertRefused(broker: ServerProcess, message: RegExp): Promise<void> {
  await assert.rejects(broker.ready(), message);
  assert.equal(broker.running, false);
}

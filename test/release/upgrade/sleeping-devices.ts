/** Release 0.1.1 has no index for offline MQTT sessions. Devices miss nothing across upgrades and rollbacks. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NAME_INDEX_TOPIC } from '@robustmq/core/internal';
import { Watcher } from '../../support/bridge-site.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { BIN, type Ports } from '../../support/server-process.ts';
import { SleepingFleet } from '../../support/sleeping-fleet.ts';
import { until } from '../../support/wait.ts';
import { requireRelease } from './release.ts';

const RELEASED = requireRelease('c070b21f');

await withNodes([], async (nodes, fleet) => {
  await nodes.beginAlone();
  const ports = nodes.portsOf(1);
  await nodes.admin(1, 'POST', 'topics', { name: 'mqtt' });
  await fleet.subscribe(ports.mqtt);
  await fleet.send(ports.kafka);
  await restart(nodes, 1, BIN);
  await wakeThroughIndex(fleet, ports);
  for (const wakesOn of [BIN, RELEASED]) {
    await fleet.send(ports.kafka);
    await storedIndex(nodes);
    await restart(nodes, 1, RELEASED);
    await fleet.send(ports.kafka);
    if (wakesOn === RELEASED) await fleet.wake(ports);
    else {
      await restart(nodes, 1, BIN);
      await wakeThroughIndex(fleet, ports);
    }
  }
});

await withNodes(['engines.journal={use: journal}', 'defaults.engine=journal'], async (nodes, fleet) => {
  await nodes.begin();
  await nodes.admin(1, 'POST', 'topics', { name: 'mqtt' });
  await restart(nodes, 1, BIN);
  await restart(nodes, 2, BIN);
  await nodes.allUp();
  await fleet.subscribe(nodes.portsOf(1).mqtt);
  const watcher = await Watcher.open(nodes.portsOf(3).mqtt, '+');
  const sendAt = async (owner: number): Promise<void> => {
    await nodes.move('mqtt', 0, owner);
    await fleet.send(nodes.portsOf(owner).kafka);
  };
  await sendAt(1);
  await storedIndex(nodes);
  await fleet.wake(nodes.portsOf(3));
  await sendAt(3);
  assert.deepEqual(await fleet.wake(nodes.portsOf(1)), [0, 0, 0]);
  for (const owner of [1, 3, 2]) await sendAt(owner);
  await wakeThroughIndex(fleet, nodes.portsOf(1));
  await watcher.close();
  assert.deepEqual(watcher.got, [], "an old node sent the index's pages to a subscriber");
});
console.log('sleeping devices miss nothing beside, before and after c070b21f');

async function withNodes(
  sets: readonly string[],
  run: (nodes: ClusterNodes, fleet: SleepingFleet) => Promise<void>,
): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'robust-sleeping-'));
  const nodes = new ClusterNodes({ folder, sets: [...sets, 'storage.internalShards=3'], bin: RELEASED });
  try {
    await run(nodes, new SleepingFleet());
  } catch (error) {
    console.error(nodes.log);
    throw error;
  } finally {
    await nodes.close();
    await rm(folder, { recursive: true });
  }
}

async function restart(nodes: ClusterNodes, id: number, bin: string): Promise<void> {
  await nodes.stop(id);
  nodes.install(id, bin);
  await nodes.start(id);
}

function storedIndex(nodes: ClusterNodes): Promise<void> {
  return until(
    'the index to be stored',
    async () => (await nodes.admin(1, 'GET', `topics/${NAME_INDEX_TOPIC}`)) !== '',
  );
}

/** The first device may have to read the log while the index is built. */
async function wakeThroughIndex(fleet: SleepingFleet, ports: Ports): Promise<void> {
  assert.ok(Math.max(...(await fleet.wake(ports))) > 0, 'no device used the index');
}

import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { command, inFolder } from '../../../server/test/support/node-fixture.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { until } from '../../support/wait.ts';
import { ExactlyOnce } from '../crash/transactions/exactly-once.ts';
import { Partition } from '../crash/transactions/partition.ts';
import { expectRestored, valuesOf } from '../crash/transactions/restored.ts';
import { socketsTo } from '../crash/transactions/sockets.ts';
import { startS3Store } from './direct-store.ts';
import { NumberedLoad } from './numbered-load.ts';

const networkOf = (nodes: ClusterNodes) => socketsTo(() => nodes.ids.map((id) => nodes.portsOf(id).kafka));
const loadPortsOf = (nodes: ClusterNodes) => ({
  publish: nodes.portsOf(1).mqtt,
  subscribe: nodes.portsOf(3).mqtt,
  kafka: nodes.portsOf(2).kafka,
});

test('a snapshot of three nodes under load is restored from MinIO to three new nodes: groups, sessions and transactions continue', () =>
  inFolder(async (folder) => {
    const store = await startS3Store();
    const sets = [
      ...[`engines.backup=${JSON.stringify(store.engine)}`, 'snapshots.engine=backup'],
      ...[
        'storage.maintenanceIntervalMs=200',
        'storage.deleteGraceMs=200',
        'brokers.kafka.groupInitialRebalanceDelayMs=0',
      ],
    ];
    const restore = async (disk: string): Promise<void> => {
      if (!disk.endsWith('1')) return;
      const words = ['snapshot', 'restore', 'second', '--data', join(disk, 'data')];
      expect(await command([...words, ...sets.flatMap((set) => ['--set', set])])).toMatchObject({ code: 0 });
    };
    await mkdir(join(folder, 'new'));
    const old = new ClusterNodes({ folder, sets });
    const restored = new ClusterNodes({ folder: join(folder, 'new'), sets, prepare: restore });
    try {
      await old.begin();
      await old.admin(1, 'POST', 'topics', { name: 'numbers' });
      const transactions = new ExactlyOnce(networkOf(old), new SeededRandom(1));
      await transactions.createTopics();
      const running = transactions.run(0);
      const numbers = await new NumberedLoad().connect(loadPortsOf(old), true);
      await Promise.race([running, Promise.all([numbers.run(), until('commits', transactions.progress())])]);
      await old.admin(3, 'POST', 'snapshots', { name: 'first' });
      const { sent } = numbers;
      await old.admin(2, 'POST', 'snapshots', { name: 'second' });
      const had = numbers.positions();
      transactions.stop();
      await Promise.all([running, numbers.close()]);
      await old.kill();

      await restored.begin();
      const resumedLoad = new NumberedLoad().connect(loadPortsOf(restored), false);
      expect(Math.min(...(await expectRestored(transactions, networkOf(restored))))).toBeGreaterThan(0);
      const network = networkOf(restored);
      const values = (await valuesOf(new Partition(network, 'numbers', 0), network)).map(Number);
      const end = values.length;
      expect(values).toEqual(Array.from({ length: end }, (_, i) => i));
      expect(end).toBeGreaterThanOrEqual(sent);
      await (await resumedLoad).expectResumes(had, end);
      await (await resumedLoad).close();
      expect(JSON.parse(await restored.admin(3, 'GET', 'topics/numbers')).settings.engine).toBe('journal');
    } finally {
      await Promise.all([old.kill(), restored.kill(), store.stop()]);
    }
  }));

import { expect, test } from 'vitest';
import { inFolder } from '../../../server/test/support/node-fixture.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { startAzureStore, startHdfsStore } from './direct-store.ts';
import { expectSurvivesOwnerKills } from './owner-kills.ts';

test.each([
  ['azure', startAzureStore],
  ['hdfs', startHdfsStore],
])('a topic on %s loses nothing when its owner, one of three nodes, is killed twice in a row', (_, startStore) =>
  inFolder(async (folder) => {
    const store = await startStore();
    const settings = JSON.stringify({ ...store.engine, flushIntervalMs: 20 });
    const nodes = new ClusterNodes({ folder, sets: [`engines.lake=${settings}`, 'defaults.engine=lake'] });
    try {
      await nodes.begin();
      await expectSurvivesOwnerKills(nodes, 20);
      expect(await nodes.command(1, 'topic', 'describe', 'orders')).toMatch(/^engine +lake/m);
    } finally {
      await nodes.close();
      await store.stop();
    }
  }),
);

import { expect, test } from 'vitest';
import { inFolder } from '../../server/test/node-fixture.ts';
import { ClusterNodes } from '../support/cluster-nodes.ts';
import { startAzureStore } from './direct-store.ts';
import { expectSurvivesOwnerKills } from './owner-kills.ts';

test('a topic on azure loses nothing when its owner, one of three nodes, is killed twice in a row', () =>
  inFolder(async (folder) => {
    const store = await startAzureStore();
    const settings = JSON.stringify({ ...store.engine, flushIntervalMs: 20 });
    const nodes = new ClusterNodes({ folder, sets: [`engines.blobs=${settings}`, 'defaults.engine=blobs'] });
    try {
      await nodes.begin();
      await expectSurvivesOwnerKills(nodes, 20);
      expect(await nodes.command(1, 'topic', 'describe', 'orders')).toMatch(/^engine +blobs/m);
    } finally {
      await nodes.close();
      await store.stop();
    }
  }));

import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { makeDirectory } from '../../support/servers/hdfs-request.ts';
import { type HdfsPair, type PairedNameNode, startHdfsPair } from '../../support/servers/hdfs-server.ts';
import { activeNameNode, clientOf, hdfsSettings } from './hdfs-lake.ts';
import { timeToAcknowledge, underStress } from './stress.ts';

describe('A node writes and archives to a NameNode pair with automatic failover:', () => {
  let pair: HdfsPair;
  beforeAll(async () => {
    pair = await startHdfsPair({ automatic: true });
  }, 120_000);
  afterAll(() => pair?.stop());

  test('the active NameNode is killed', async () => {
    const active = await activeNameNode(pair);
    try {
      await underStress(hdfsSettings(pair, { path: '/killed' }), async ({ live }) => {
        await active.kill();
        console.log(`an append was acknowledged ${await timeToAcknowledge(live)} ms after the kill`);
      });
    } finally {
      await active.kill(); // in case the test failed before the kill
      await active.start();
    }
  });

  test('the active NameNode is paused, and resumes after the other has taken over', async () => {
    const active = await activeNameNode(pair);
    // HDFS fails over when a NameNode stalls for 2 s, and the node reports nothing if the other one has already taken
    // over. So the standby's failover controller is paused until the node has reported the outage.
    const controller = pair.failoverControllers[1 - pair.nameNodes.indexOf(active)];
    await controller.pause();
    await underStress(hdfsSettings(pair, { path: '/paused' }), async ({ live, logs }) => {
      await active.pause();
      await logs(/STORE_UNAVAILABLE.*nameNodeTimeoutMs/s);
      await controller.resume();
      const other = pair.nameNodes.find((nameNode) => nameNode !== active);
      const began = performance.now();
      const takeoverMs = vi
        .waitFor(async () => expect(await other?.haState()).toBe('active'), { timeout: 60_000, interval: 50 })
        .then(() => Math.round(performance.now() - began));
      const [afterMs] = await Promise.all([timeToAcknowledge(live), takeoverMs]);
      console.log(`an append was acknowledged ${afterMs} ms after the failover began`);
      console.log(`the standby NameNode became active after ${await takeoverMs} ms`);
      if (other === undefined) throw new Error('there is no second NameNode');
      expect(await makeDirectory(other, '/made-since', 'root')).toBe('200');
      await active.resume();
      await expectUsesActiveNameNode([active, other], '/made-since');
    });
    // a NameNode exits when it learns from the journal that it is no longer active
    await active.kill();
    await active.start();
  });
});

/**
 * Asserts that the client finds the directory at `path`, although the first NameNode may still consider itself active
 * and does not know that directory.
 */
async function expectUsesActiveNameNode(nameNodes: readonly PairedNameNode[], path: string): Promise<void> {
  const client = clientOf(nameNodes);
  try {
    for (let i = 0; i < 50; i++) expect(await client.status(path, {})).toMatchObject({ type: 'DIRECTORY' });
  } finally {
    client.close();
  }
}

import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { makeDirectory } from '../../support/servers/hdfs-request.ts';
import { type HdfsPair, type PairedNameNode, startHdfsPair } from '../../support/servers/hdfs-server.ts';
import { expectRecoversWithStore, expectStartsWithoutStore } from './bad-store.ts';
import { activeNameNode, clientOf, hdfsSettings } from './hdfs-lake.ts';
import { timeToAcknowledge, underStress } from './stress.ts';

const STANDBY = /STORE_UNAVAILABLE.*state standby/s;
const HINT = /List all NameNodes of the cluster in nameNodes, and make sure that one of them is active/;

describe('With a NameNode pair with manual failover, a node', () => {
  let pair: HdfsPair;
  beforeAll(async () => {
    pair = await startHdfsPair();
  }, 120_000);
  afterAll(() => pair?.stop());

  const roles = async (): Promise<{ readonly active: PairedNameNode; readonly standby: PairedNameNode }> => {
    const active = await activeNameNode(pair);
    const [first, second] = pair.nameNodes;
    return { active, standby: active === first ? second : first };
  };
  /** Fails over as an operator would. */
  const failOver = async (): Promise<void> => {
    const { active, standby } = await roles();
    await active.transition('standby');
    await standby.transition('active');
  };
  const settingsWithOnly = (nameNode: PairedNameNode, path: string) =>
    hdfsSettings({ nameNodes: [nameNode] }, { path, patienceMs: '600ms' });

  test('that knows only the standby starts, reports it, and finds the acknowledged records once it knows both again', async () => {
    const { standby } = await roles();
    await expectStartsWithoutStore(
      { good: hdfsSettings(pair, { path: '/both' }), bad: settingsWithOnly(standby, '/both') },
      STANDBY,
      HINT,
    );
  });

  test('that knows only the standby at its first start continues automatically when that NameNode becomes active', async () => {
    const { standby } = await roles();
    await expectRecoversWithStore(failOver, settingsWithOnly(standby, '/first'), STANDBY, HINT);
  });

  test('that knows only the active NameNode waits while it is standby, and continues when it is active again', async () => {
    const { active } = await roles();
    await underStress(settingsWithOnly(active, '/alone'), async ({ live, says, ready, problems }) => {
      await failOver();
      await says(STANDBY);
      expect(await ready()).toBe(false);
      expect(await problems()).toMatch(HINT);
      await failOver();
      console.log(`it is active again: acknowledged ${await timeToAcknowledge(live)} ms after`);
    });
  });

  test('that knows both does not treat a path as missing while one NameNode was paused through a failover and the other is down', async () => {
    const { active, standby } = await roles();
    const client = clientOf([active, standby]);
    try {
      await active.pause();
      await standby.transition('active');
      expect(await makeDirectory(standby, '/made-since', 'root')).toBe('200');
      await standby.kill();
      await active.resume();
      expect(await active.haState()).toBe('active');
      // the first attempt makes the NameNode contact the journal and exit; an existing connection may fail differently
      // from a new one
      for (let i = 0; i < 3; i++)
        await expect(client.status('/made-since', {})).rejects.toThrow(/ECONNREFUSED|ECONNRESET/);
      await active.kill();
      await pair.start();
      await vi.waitFor(
        async () => expect(await client.status('/made-since', {})).toMatchObject({ type: 'DIRECTORY' }),
        {
          timeout: 30_000,
        },
      );
      expect(await client.status('/never-made', {})).toBeUndefined();
      // one NameNode is down, and the other is known to be active
      await (await roles()).standby.kill();
      expect(await client.status('/never-made', {})).toBeUndefined();
      expect(await client.delete('/never-made', { recursive: false })).toBe(false);
    } finally {
      client.close();
      await pair.kill();
      await pair.start();
    }
  });

  test('that knows both continues when the roles are swapped', async () => {
    await underStress(hdfsSettings(pair, { path: '/swapped' }), async ({ live }) => {
      await failOver();
      console.log(`the roles were swapped: acknowledged ${await timeToAcknowledge(live)} ms after`);
    });
  });
});

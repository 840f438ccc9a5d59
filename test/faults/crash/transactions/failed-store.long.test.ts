import { settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Coordinators } from '../../../../brokers/kafka/src/coordinator/coordinators.ts';
import { CoreClient } from '../../../../brokers/kafka/test/support/core-client.ts';
import { TwoStores } from '../../../../core/test/storage/two-stores.ts';
import { seed } from '../../../support/seeds.ts';
import { APIS, Client, type Network } from './client.ts';
import { ExactlyOnce } from './exactly-once.ts';

const REQUEST_TIMEOUT_MS = 10_000;
/** Longer than an engine retries a refused request. */
const OUTAGE_MS = 40_000;
const RECOVERY_MS = 60_000;

let world: TwoStores;
let beforeRequest: ((apiKey: number) => void) | undefined;
let coordinators: Coordinators;

const network: Network = {
  pause: (ms) => sleep(world, ms),
  async connect() {
    const client = new CoreClient({}, { storage: world.storage, clock: world.clock, coordinators });
    return {
      async call(...request) {
        beforeRequest?.(request[0]);
        const response = client.call(...request);
        if (await settlesWithin(world.clock, REQUEST_TIMEOUT_MS, response)) return response;
        throw new Error('no response');
      },
      close: () => client.connection.close('shutdown'),
    };
  },
};

async function start(): Promise<void> {
  ({ coordinators } = new CoreClient({}, await world.start()));
  coordinators.start();
}

beforeEach(() => {
  beforeRequest = undefined;
  world = new TwoStores({ defaultEngine: 'bad' });
  return start();
});

afterEach(() => {
  world.heal();
  return world.close();
});

describe.each(['hangs', 'refuses'] as const)('When the store of all topics %s for a while', (fault) => {
  it('transactions resume, and each input has one result', async () => {
    const load = new ExactlyOnce(network, new SeededRandom(seed));
    const commits = async (): Promise<void> => {
      for (const hasCommitted = load.progress(); !hasCommitted();) await network.pause(50);
    };
    await world.within(RECOVERY_MS, load.createTopics());
    const running = load.run(50);
    for (const api of ['Produce', 'AddPartitionsToTxn', 'TxnOffsetCommit', 'EndTxn'] as const) {
      await world.within(RECOVERY_MS, Promise.race([running, commits()]));
      beforeRequest = (apiKey) => {
        if (apiKey === APIS[api][0]) world.fault = fault;
      };
      await world.within(OUTAGE_MS, Promise.race([running, network.pause(OUTAGE_MS)]));
      expect(world.fault).toBe(fault);
      beforeRequest = undefined;
      world.heal();
    }
    load.stop();
    await world.within(RECOVERY_MS, running);
  });

  it('an offset commit is acknowledged only once it is stored', async () => {
    await world.topic('bad');
    const commit = (groupId: string, committedOffset: number) => {
      const partitions = [{ partitionIndex: 0, committedOffset, committedMetadata: '' }];
      return new Client(network).ask('OffsetCommit', { groupId, topics: [{ name: 'bad', partitions }] });
    };
    await world.within(RECOVERY_MS, Promise.all([commit('idle', 1), commit('busy', 1)]));
    world.fault = fault;
    const committing = commit('busy', 2);
    await expect(world.within(OUTAGE_MS, committing)).rejects.toThrow('not done');
    world.heal();
    await world.within(RECOVERY_MS, committing);
    await start();
    for (const [groupId, committedOffset] of Object.entries({ idle: 1, busy: 2 })) {
      const fetched = new Client(network).ask('OffsetFetch', { groupId, topics: null, requireStable: true });
      expect(await world.within(RECOVERY_MS, fetched)).toMatchObject({
        topics: [{ partitions: [{ committedOffset }] }],
      });
    }
  });
});

import type { Storage } from '@robustmq/core';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { makeBatch } from '../support/batch.ts';
import { CoreClient, type Message } from '../support/core-client.ts';
import { produceTo } from '../support/requests.ts';

const UNDEFINED = { errorCode: 0, leaderEpoch: -1, endOffset: -1 };

let storage: Storage;
let client: CoreClient<Storage>;

/** Creates epochs 1 and 4 with two records each. Epochs 2 and 3 have no writes. */
beforeEach(async () => {
  const first = await openNode();
  await first.storage.createTopic('t');
  await new CoreClient({}, first).call(0, 8, produceTo('t', { batch: makeBatch({ records: 2 }) }));
  await first.storage.drain();
  await first.storage.close();
  for (let epoch = 2; epoch <= 4; epoch++) {
    ({ storage } = await openNode(first));
    const topic = storage.topic('t');
    if (topic === undefined) throw new Error('topic t is missing after the restart');
    await storage.shard(topic, 0).own();
    if (epoch < 4) await storage.close();
  }
  client = new CoreClient({}, { storage });
  await client.call(0, 8, produceTo('t', { batch: makeBatch({ records: 2 }) }));
});

afterEach(async () => {
  client.connection.close('client');
  await storage.close();
});

async function endOf(leaderEpoch: number, version = 4): Promise<Message | undefined> {
  const request = { topics: [{ topic: 't', partitions: [{ partition: 0, leaderEpoch }] }] };
  const answer = (await client.call(23, version, request)) as { topics: { partitions: Message[] }[] };
  return answer.topics[0]?.partitions[0];
}

describe('OffsetForLeaderEpoch', () => {
  it('returns the end of an epoch, or of the previous one if it had no writes', async () => {
    expect(await endOf(1)).toMatchObject({ leaderEpoch: 1, endOffset: 2 });
    expect(await endOf(2)).toMatchObject({ leaderEpoch: 1, endOffset: 2 });
    expect(await endOf(3)).toMatchObject({ leaderEpoch: 1, endOffset: 2 });
    expect(await endOf(4)).toMatchObject({ leaderEpoch: 4, endOffset: 4 });
  });

  it('returns -1 for an epoch that never existed', async () => {
    expect(await endOf(5)).toMatchObject(UNDEFINED);
    expect(await endOf(2 ** 31 - 1)).toMatchObject(UNDEFINED);
    expect(await endOf(-1)).toMatchObject(UNDEFINED);
  });

  it('returns the log start for an epoch older than the log', async () => {
    expect(await endOf(0)).toMatchObject({ leaderEpoch: 0, endOffset: 0 });
  });

  it('refuses an unknown partition and a stale leader epoch', async () => {
    const partitions = [
      { partition: 3, leaderEpoch: 1 },
      { partition: 0, leaderEpoch: 1, currentLeaderEpoch: 2 },
    ];
    expect(await client.call(23, 3, { topics: [{ topic: 't', partitions }] })).toMatchObject({
      topics: [
        {
          partitions: [
            { errorCode: ERRORS.UNKNOWN_TOPIC_OR_PARTITION, endOffset: -1 },
            { errorCode: ERRORS.FENCED_LEADER_EPOCH },
          ],
        },
      ],
    });
  });

  it.each([0, 1, 2, 3, 4])('is served in version %i', async (version) => {
    expect(await endOf(1, version)).toMatchObject({ leaderEpoch: version === 0 ? -1 : 1, endOffset: 2 });
  });
});

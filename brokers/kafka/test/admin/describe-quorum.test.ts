import { expect, test } from 'vitest';
import { ERRORS } from '../../src/error-codes.ts';
import { CoreClient } from '../support/core-client.ts';

const REQUEST = { topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }] };

test.each([0, 1, 2])('version %i lists learners and brokers without a log as observers', async (version) => {
  const client = new CoreClient();
  const members = [
    { id: 2, isVoter: true, replicated: 40, isActive: true, address: { host: 'two.test', port: 60_000 } },
    { id: 3, isVoter: false, replicated: 25, isActive: true },
  ];
  client.services.quorum = async () => ({ leader: 2, term: 7, commit: 40, members });
  const { topics, nodes } = await client.call(55, version, REQUEST);
  expect(topics[0].partitions[0]).toMatchObject({
    leaderId: 2,
    leaderEpoch: 7,
    highWatermark: 40,
    currentVoters: [{ replicaId: 2, logEndOffset: 40 }],
    observers: [
      { replicaId: 3, logEndOffset: 25, lastCaughtUpTimestamp: -1 },
      { replicaId: 1, logEndOffset: -1, lastFetchTimestamp: -1 },
    ],
  });
  const listeners = [{ name: 'META', host: 'two.test', port: 60_000 }];
  expect(nodes).toEqual(version < 2 ? [] : [{ nodeId: 2, listeners }]);
});

test('a node whose metadata is in an external store says so', async () => {
  expect(await new CoreClient().call(55, 2, REQUEST)).toMatchObject({
    errorCode: ERRORS.UNSUPPORTED_VERSION,
    errorMessage: expect.stringContaining('external store'),
  });
});

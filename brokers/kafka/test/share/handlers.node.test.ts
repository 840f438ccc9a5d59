import { decodeRecords, type QuotaUse, type Storage, systemClock } from '@robustmq/core';
import { fakeAuthenticator } from '@robustmq/core/internal/testing';
import { expect, it, onTestFinished } from 'vitest';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { makeBatch } from '../support/batch.ts';
import { CoreClient, type CoreClientOptions, type Message } from '../support/core-client.ts';
import { produceTo } from '../support/requests.ts';

const [ACCEPT, RELEASE, REJECT, RENEW] = [1, 2, 3, 4];
const MEMBER = { groupId: 'g', memberId: 'm' };

/** Sets up the share group `g`, positioned before the three records of topic `t`. */
async function setUpShareGroup(surroundings: CoreClientOptions = {}) {
  const { storage, close } = await openNode();
  const client = new CoreClient<Storage>(surroundings, { storage, clock: systemClock });
  onTestFinished(async () => {
    client.connection.close('client');
    await client.coordinators.release();
    await close();
  });
  const topic = await storage.createTopic('t', { overrides: { shards: 1 } });
  await client.services.queues.begin('g', [topic]);
  await client.call(0, 9, produceTo('t', { batch: makeBatch({ records: 3 }) }));
  const topics = (acknowledgementBatches: readonly Message[], partitionIndex = 0) => [
    { topicId: topic.id, partitions: [{ partitionIndex, acknowledgementBatches }] },
  ];
  const limits = { maxWaitMs: 0, minBytes: 0, maxRecords: 10, batchSize: 10, forgottenTopicsData: [] };
  return {
    client,
    topics,
    beat: (more: Message = {}) =>
      client.call(76, 1, { ...MEMBER, memberEpoch: 0, subscribedTopicNames: ['t'], ...more }),
    fetch: (shareSessionEpoch: number, more: Message = {}) =>
      client.call(78, 1, { ...MEMBER, ...limits, shareSessionEpoch, topics: topics([]), ...more }),
    acknowledge: (shareSessionEpoch: number, batches: readonly Message[], version = 1) =>
      client.call(79, version, { ...MEMBER, shareSessionEpoch, topics: topics(batches) }),
    reset: (startOffset: number, partitionIndex = 0) =>
      client.call(91, 0, { groupId: 'g', topics: [{ topicName: 't', partitions: [{ partitionIndex, startOffset }] }] }),
  };
}

const batch = (firstOffset: number, lastOffset: number, ...acknowledgeTypes: number[]): Message => ({
  firstOffset,
  lastOffset,
  acknowledgeTypes,
});
const partitionResponse = (fields: Message): Message => ({ errorCode: 0, responses: [{ partitions: [fields] }] });
const acquired = (firstOffset: number, lastOffset: number, deliveryCount: number): Message =>
  partitionResponse({ acquiredRecords: [{ firstOffset, lastOffset, deliveryCount }] });

it('refuses a heartbeat without a member or topics or with a filter, and tells an unknown member to join', async () => {
  const { beat } = await setUpShareGroup();
  for (const wrong of [{ groupId: '' }, { memberId: '' }, { memberEpoch: -2 }, { subscribedTopicNames: null }])
    expect(await beat(wrong)).toMatchObject({ errorCode: ERRORS.INVALID_REQUEST });
  expect(await beat({ subscribedTopicNames: ['t?region=eu'] })).toMatchObject({
    errorMessage: expect.stringMatching(/filter/),
  });
  const known = { memberEpoch: 2, subscribedTopicNames: null };
  expect(await beat(known)).toMatchObject({ errorCode: ERRORS.UNKNOWN_MEMBER_ID });
  await beat();
  expect(await beat(known)).toMatchObject({ errorCode: 0, assignment: { topicPartitions: [{ partitions: [0] }] } });
});

it('requires the requests of a session in order, and releases its records when it is closed', async () => {
  const { fetch, acknowledge } = await setUpShareGroup();
  expect(await fetch(1)).toMatchObject({ errorCode: ERRORS.SHARE_SESSION_NOT_FOUND });
  expect(await acknowledge(0, [])).toMatchObject({ errorCode: ERRORS.INVALID_SHARE_SESSION_EPOCH });
  expect(await fetch(0, { memberId: null })).toMatchObject({ errorCode: ERRORS.INVALID_REQUEST });
  expect(await fetch(0, { maxRecords: 2 })).toMatchObject(acquired(0, 1, 1));
  expect(await fetch(2)).toMatchObject({ errorCode: ERRORS.INVALID_SHARE_SESSION_EPOCH });
  expect(await acknowledge(-1, [batch(0, 0, ACCEPT)])).toMatchObject(partitionResponse({ errorCode: 0 }));
  expect(await fetch(1)).toMatchObject({ errorCode: ERRORS.SHARE_SESSION_NOT_FOUND });
  expect(await fetch(0, { maxRecords: 1 })).toMatchObject(acquired(1, 1, 2));
});

it('settles nothing when acknowledgements are malformed', async () => {
  const { fetch, acknowledge } = await setUpShareGroup();
  await fetch(0);
  let epoch = 1;
  const malformed = [
    [batch(1, 0, ACCEPT)],
    [batch(-1, 0, ACCEPT)],
    [batch(0, 1, ACCEPT), batch(1, 2, ACCEPT)],
    [batch(0, 2, ACCEPT, ACCEPT)],
    [batch(0, 1, ACCEPT, 9)],
    [batch(0, 1, ACCEPT, RENEW)],
  ];
  for (const batches of malformed)
    expect(await acknowledge(epoch++, batches)).toMatchObject(partitionResponse({ errorCode: ERRORS.INVALID_REQUEST }));
  for (const notHeld of [batch(3, 3, ACCEPT), batch(0, 2 ** 50, ACCEPT)])
    expect(await acknowledge(epoch++, [notHeld])).toMatchObject(
      partitionResponse({ errorCode: ERRORS.INVALID_RECORD_STATE }),
    );
  expect(await acknowledge(epoch++, [batch(0, 2, RENEW)], 2)).toMatchObject(partitionResponse({ errorCode: 0 }));
  await acknowledge(epoch++, [batch(0, 2, RELEASE)]);
  expect(await fetch(epoch)).toMatchObject(acquired(0, 2, 2));
});

it('reports an unknown partition', async () => {
  const { fetch, topics } = await setUpShareGroup();
  const unknown = ERRORS.UNKNOWN_TOPIC_OR_PARTITION;
  for (const index of [-1, 1])
    expect(await fetch(0, { topics: topics([batch(0, 0, ACCEPT)], index) })).toMatchObject(
      partitionResponse({ errorCode: unknown, acknowledgeErrorCode: unknown }),
    );
});

it('resets offsets only for an empty group, and only within the partition', async () => {
  const { beat, fetch, reset } = await setUpShareGroup();
  await beat();
  expect(await reset(1)).toMatchObject({ errorCode: ERRORS.NON_EMPTY_GROUP });
  await beat({ memberEpoch: -1 });
  expect(await reset(4)).toMatchObject(partitionResponse({ errorCode: ERRORS.OFFSET_OUT_OF_RANGE }));
  expect(await reset(0, 1)).toMatchObject(partitionResponse({ errorCode: ERRORS.UNKNOWN_TOPIC_OR_PARTITION }));
  expect(await reset(2)).toMatchObject(partitionResponse({ errorCode: 0 }));
  expect(await fetch(0)).toMatchObject(acquired(2, 2, 1));
});

it('checks permissions on the group and the topic', async () => {
  let denied = '';
  const { client, beat, fetch, acknowledge, reset } = await setUpShareGroup({
    authorize: (_principal, _operation, { type }) => type !== denied,
  });
  denied = 'group';
  const refused = { errorCode: ERRORS.GROUP_AUTHORIZATION_FAILED };
  const deleting = { groupId: 'g', topics: [{ topicName: 't' }] };
  for (const call of [
    beat,
    () => fetch(0),
    () => acknowledge(1, []),
    () => reset(0),
    () => client.call(92, 0, deleting),
  ])
    expect(await call()).toMatchObject(refused);
  expect(await client.call(77, 1, { groupIds: ['g'] })).toMatchObject({ groups: [refused] });
  expect(await client.call(90, 0, { groups: [{ groupId: 'g', topics: null }] })).toMatchObject({ groups: [refused] });
  denied = 'topic';
  const hidden = { errorCode: ERRORS.TOPIC_AUTHORIZATION_FAILED };
  expect(await fetch(0)).toMatchObject(partitionResponse({ ...hidden, acquiredRecords: [] }));
  expect(await acknowledge(1, [batch(0, 0, ACCEPT)])).toMatchObject(partitionResponse(hidden));
  expect(await reset(0)).toMatchObject(partitionResponse(hidden));
  expect(await beat()).toMatchObject(hidden);
});

it('charges fetched records to the quota, and throttles a member that exceeds it', async () => {
  const charged: QuotaUse[] = [];
  const take = (use: QuotaUse): number => {
    if (use.messagesOut === undefined) return 0;
    charged.push(use);
    return 70;
  };
  // only the meter is used
  const authenticator = fakeAuthenticator({ meter: () => ({ take }) });
  const { fetch } = await setUpShareGroup({ authenticator });
  expect(await fetch(0)).toMatchObject({ ...acquired(0, 2, 1), throttleTimeMs: 70 });
  expect(charged).toEqual([{ messagesOut: 3, bytesOut: makeBatch({ records: 3 }).length }]);
});

it('gives later records to other members while one holds as many as it may', async () => {
  const { client, fetch } = await setUpShareGroup();
  await client.call(0, 9, produceTo('t', { batch: makeBatch({ records: 2000 }) }));
  const shards = [client.storage.shard(client.storage.topic('t'), 0)];
  await client.services.queues.receive('g', shards, { consumer: 'stuck', max: 2000, maxBytes: 1e7, maxWaitMs: 0 });
  expect(await fetch(0, { maxWaitMs: 20_000 })).toMatchObject(acquired(2000, 2002, 1));
});

it('delivers a retried dead letter at its old offset, although the record has left the partition', async () => {
  const { client, fetch, acknowledge } = await setUpShareGroup();
  const { storage, queues } = client.services;
  await storage.alterTopic('t', { deadLetterTopic: 'failed' });
  await fetch(0);
  await acknowledge(1, [batch(0, 2, ACCEPT, REJECT, ACCEPT)]);
  const letters = async () =>
    storage.topic('failed')
      ? await Array.fromAsync(queues.deadLetters.list(storage.shard(storage.topic('failed'), 0)))
      : [];
  await expect.poll(letters, { timeout: 30_000 }).toHaveLength(1);
  await storage.shard(storage.topic('t'), 0).trim(3);
  const [letter] = await letters();
  await queues.deadLetters.retry(letter);
  const answer = await fetch(2);
  expect(answer).toMatchObject(acquired(1, 1, 1));
  const records = decodeRecords(Buffer.concat([answer.responses[0].partitions[0].records].flat()));
  expect(records).toMatchObject([{ offset: 1, headers: [{ key: 'robust.dead.retries' }] }]);
  expect(await acknowledge(3, [batch(1, 1, ACCEPT)])).toMatchObject(partitionResponse({ errorCode: 0 }));
});

it('leaves offsets without a record out of the lag', async () => {
  const { client } = await setUpShareGroup();
  const { storage } = client.services;
  const shard = storage.shard(storage.topic('t'), 0);
  const read = shard.read.bind(shard);
  const lag = async () =>
    (await client.call(90, 1, { groups: [{ groupId: 'g', topics: null }] })).groups[0].topics[0].partitions[0].lag;
  expect(await lag()).toBe(3);
  // as after compaction has removed the batch
  shard.read = async (...request) => ({ ...(await read(...request)), chunks: [] });
  expect(await lag()).toBe(0);
});

/**
 * Regression tests for Apache Kafka's transaction and share group bugs, by issue number. Tests for its log storage bugs
 * are in `core`.
 */
import { systemClock } from '@robustmq/core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { openNode } from '../../../core/test/storage/harness.ts';
import { GroupScript } from './groups/group-script.ts';
import { makeBatch } from './support/batch.ts';
import { CoreClient } from './support/core-client.ts';
import { produceTo } from './support/requests.ts';
import { committedValues, Producer } from './transactions/producer.ts';

/** Starts a broker with the two-partition topic `t`. */
async function broker() {
  const { storage, close } = await openNode();
  const topic = await storage.createTopic('t', { overrides: { shards: 2 } });
  const connect = () => new CoreClient({}, { storage, clock: systemClock });
  let client = connect();
  const stop = () => {
    client.connection.close('client');
    return client.coordinators.release();
  };
  onTestFinished(() => stop().then(close));
  const call = (...request) => client.call(...request);
  return {
    call,
    topic,
    shard: storage.shard(topic, 0),
    begin: (group) => client.services.queues.begin(group, [topic]),
    produce: (records, index = 0) => call(0, 9, produceTo('t', { batch: makeBatch({ records }), index })),
    async restart() {
      await stop();
      client = connect();
    },
  };
}

describe('offsets in a transaction', () => {
  const position = { topicId: 't', partition: 0 };
  const to = { answered() {}, failed() {} };
  const send = (script, producerId, offset) =>
    script.run({
      type: 'commit',
      group: 'g',
      generation: -1,
      memberId: '',
      instanceId: null,
      retentionMs: -1,
      to,
      transaction: { producerId, number: 1 },
      offsets: [{ ...position, offset, leaderEpoch: -1, metadata: '' }],
    });
  const end = (script, producerId, isCommit) =>
    script.run({ type: 'endOffsets', group: 'g', producerId, transaction: 1, isCommit, to });

  test.each([
    ['both commit', true, 't/0 20'],
    ['the later one aborts', false, 't/0 10'],
  ])(
    'KAFKA-5247: are applied in the order they were sent, not the order their transactions ended: %s',
    (_, isCommit, expected) => {
      for (const changesOwner of [false, true]) {
        const script = new GroupScript();
        send(script, 2, 5);
        send(script, 1, 10);
        send(script, 2, 20);
        if (changesOwner) script.changeOwner();
        end(script, 2, isCommit);
        end(script, 1, true);
        expect(script.committed()).toEqual([expected]);
      }
    },
  );

  test.each([
    ['offset', { type: 'deleteOffsets', positions: [{ ...position, topic: 't' }] }],
    ['group', { type: 'delete' }],
  ])('KAFKA-14505: do not bring back a deleted %s', (_, command) => {
    const script = new GroupScript();
    script.commit(1);
    send(script, 1, 10);
    script.run({ ...command, group: 'g', to });
    end(script, 1, true);
    expect(script.committed()).toEqual([]);
  });

  test('KAFKA-14505: prevent expiry of the committed offset that an abort falls back to', () => {
    const script = new GroupScript({ offsetsRetentionMs: 1000 });
    script.commit(1);
    script.pass(1000);
    send(script, 1, 10);
    script.tidy('t');
    end(script, 1, false);
    expect(script.committed()).toEqual(['t/0 1']);
    script.tidy('t');
    expect(script.committed()).toEqual([]);
  });

  test('KAFKA-19163: survive the clean-up of a group that has no other offsets', () => {
    const script = new GroupScript();
    script.join('a');
    script.leave('a');
    script.pass(3_600_000);
    send(script, 1, 10);
    script.tidy('t');
    end(script, 1, true);
    expect(script.committed()).toEqual(['t/0 10']);
  });
});

describe('a transactional producer', () => {
  test('KAFKA-20785: gets PRODUCER_FENCED, which Streams can recover from, when it commits after the timeout', async () => {
    const { call, shard } = await broker();
    const producer = new Producer(call);
    await producer.init(1);
    await producer.add(0);
    const state = async () => (await call(65, 0, { transactionalIds: ['tx'] })).transactionStates[0].transactionState;
    await expect.poll(state).toBe('CompleteAbort');
    expect(await producer.end(true)).toBe('PRODUCER_FENCED');
    expect(await committedValues(shard)).toEqual([]);
  });

  test('KAFKA-20357: is not fenced when it retries its epoch bump on the next coordinator', async () => {
    const { call, restart } = await broker();
    const producer = new Producer(call);
    await producer.init();
    const before = producer.who;
    await producer.init();
    const lostResponse = producer.who;
    await restart();
    producer.who = before;
    expect([await producer.init(), producer.who]).toEqual(['NONE', lostResponse]);
  });
});

describe('a share group', () => {
  const RELEASE = 2;

  /** A share group member. Its `fetch` returns the acquired ranges as `partition:first-last`. */
  function member({ call, topic }, groupId, memberId) {
    let epoch = 0;
    const requestFor = (...partitions) => ({ groupId, memberId, topics: [{ topicId: topic.id, partitions }] });
    return {
      async fetch(maxRecords) {
        const { responses } = await call(78, 1, {
          ...requestFor(...[0, 1].map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] }))),
          shareSessionEpoch: epoch++,
          maxWaitMs: 30_000,
          minBytes: 0,
          maxRecords,
          batchSize: maxRecords,
          forgottenTopicsData: [],
        });
        return responses[0].partitions.flatMap(({ partitionIndex, acquiredRecords }) =>
          acquiredRecords.map(({ firstOffset, lastOffset }) => `${partitionIndex}:${firstOffset}-${lastOffset}`),
        );
      },
      release(offset) {
        const acknowledgementBatches = [{ firstOffset: offset, lastOffset: offset, acknowledgeTypes: [RELEASE] }];
        return call(79, 1, {
          ...requestFor({ partitionIndex: 0, acknowledgementBatches }),
          shareSessionEpoch: epoch++,
        });
      },
      close: () => call(79, 1, { ...requestFor(), shareSessionEpoch: -1 }),
    };
  }

  test('KAFKA-19953: releases all records of a leaving member, including those after a record held by another', async () => {
    const at = await broker();
    await at.begin('g');
    await at.produce(3);
    const [a, b] = [member(at, 'g', 'a'), member(at, 'g', 'b')];
    expect(await a.fetch(3)).toEqual(['0:0-2']);
    await a.release(1);
    expect(await b.fetch(3)).toEqual(['0:1-1']);
    await a.close();
    expect(await b.fetch(3)).toEqual(['0:0-0', '0:2-2']);
  });

  test('KAFKA-16729: gets neither aborted records nor markers', async () => {
    const at = await broker();
    await at.begin('g');
    const producer = new Producer(at.call);
    await producer.init();
    for (const isCommit of [false, true]) {
      await expect.poll(() => producer.add(0)).toBe('NONE');
      await producer.send(0, 'v');
      await producer.end(isCommit);
    }
    expect(await member(at, 'g', 'a').fetch(10)).toEqual(['0:2-2']);
  });

  test('KAFKA-17951: starves no partition, even when it fetches in lockstep with another group', async () => {
    const at = await broker();
    for (const group of 'gh') await at.begin(group);
    for (const index of [0, 1]) await at.produce(20, index);
    const readers = [...'gh'].map((group) => ({ ...member(at, group, 'a'), served: new Set() }));
    for (let round = 0; round < 8; round++)
      for (const { fetch, served } of readers) served.add((await fetch(1))[0].split(':')[0]);
    expect(readers.map(({ served }) => served.size)).toEqual([2, 2]);
  });
});

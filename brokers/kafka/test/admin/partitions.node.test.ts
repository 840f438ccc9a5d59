import type { Storage, Topic } from '@robustmq/core';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { makeBatch } from '../support/batch.ts';
import { CoreClient } from '../support/core-client.ts';

const DELETE_RECORDS = 21;
const LOG_DIRS = 35;
const CREATE_PARTITIONS = 37;

let client: CoreClient<Storage>;
let topic: Topic;

beforeEach(async () => {
  client = new CoreClient({}, { storage: (await openNode()).storage });
  topic = await client.storage.createTopic('t', { overrides: { shards: 2 } });
});

afterEach(() => client.storage.close());

describe('CreatePartitions', () => {
  async function grow(count, { name = 't', assignments = null, validateOnly = false, version = 3 } = {}) {
    const request = { topics: [{ name, count, assignments }], timeoutMs: 1000, validateOnly };
    return (await client.call(CREATE_PARTITIONS, version, request)).results[0].errorCode;
  }

  it.each([0, 1, 2, 3])('version %i adds partitions, which accept records immediately', async (version) => {
    expect(await grow(4, { version })).toBe(0);
    const grown = client.storage.topic('t');
    expect(grown).toMatchObject({ id: topic.id, shards: 4 });
    expect(await client.storage.shard(grown, 3).append([makeBatch()])).toMatchObject({ base: 0 });
  });

  it('changes nothing when it only validates', async () => {
    expect(await grow(4, { validateOnly: true })).toBe(0);
    expect(client.storage.topic('t').shards).toBe(2);
  });

  const to = (...brokerIds) => ({ brokerIds });
  // the codes are those of Apache Kafka 4.1 for the same request
  it.each([
    ['the current partition count', 2, {}, 'INVALID_PARTITIONS'],
    ['fewer', 1, {}, 'INVALID_PARTITIONS'],
    ['more than a topic may have', 10_001, {}, 'INVALID_PARTITIONS'],
    ['an unknown topic', 3, { name: 'nope' }, 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['assigned to this node', 3, { assignments: [to(1)] }, 'NONE'],
    ['assigned to another node', 3, { assignments: [to(9)] }, 'INVALID_REPLICA_ASSIGNMENT'],
    ['more new partitions than assignments', 4, { assignments: [to(1)] }, 'INVALID_REPLICA_ASSIGNMENT'],
  ])('%s', async (_, count, request, error) => {
    expect(await grow(count, request)).toBe(ERRORS[error]);
  });

  it('an internal topic keeps its partition count', async () => {
    await client.storage.internalTopic('__groups');
    expect(await grow(17, { name: '__groups' })).toBe(ERRORS.INVALID_TOPIC_EXCEPTION);
  });
});

describe('DeleteRecords', () => {
  async function trim(offset, { name = 't', partitionIndex = 0, version = 2 } = {}) {
    const request = { topics: [{ name, partitions: [{ partitionIndex, offset }] }], timeoutMs: 1000 };
    return (await client.call(DELETE_RECORDS, version, request)).topics[0].partitions[0];
  }

  it.each([0, 1, 2])(
    'version %i advances the log start offset, to the end for -1, and never moves it back',
    async (version) => {
      await client.storage.shard(topic, 0).append([makeBatch({ records: 5 })]);
      expect(await trim(3, { version })).toMatchObject({ errorCode: 0, lowWatermark: 3 });
      expect(await trim(1, { version })).toMatchObject({ errorCode: 0, lowWatermark: 3 });
      expect(await trim(-1, { version })).toMatchObject({ errorCode: 0, lowWatermark: 5 });
      expect(await client.storage.shard(topic, 0).offsets()).toMatchObject({ logStart: 5, committed: 5 });
    },
  );

  it.each([
    ['beyond the end', 1, {}, 'OFFSET_OUT_OF_RANGE'],
    ['an invalid offset', -2, {}, 'OFFSET_OUT_OF_RANGE'],
    ['an unknown partition', 0, { partitionIndex: 7 }, 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['an unknown topic', 0, { name: 'nope' }, 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['a compacted topic', 0, { name: 'compacted' }, 'POLICY_VIOLATION'],
    [
      'an unknown partition of a compacted topic',
      0,
      { name: 'compacted', partitionIndex: 7 },
      'UNKNOWN_TOPIC_OR_PARTITION',
    ],
    ['a compacted topic with retention', 0, { name: 'both' }, 'NONE'],
    ['an internal topic', 0, { name: '__groups' }, 'INVALID_TOPIC_EXCEPTION'],
  ])('%s', async (_, offset, request, error) => {
    await client.storage.createTopic('compacted', { overrides: { cleanup: 'compact' } });
    await client.storage.createTopic('both', { overrides: { cleanup: 'compact,delete' } });
    await client.storage.internalTopic('__groups');
    const lowWatermark = error === 'NONE' ? 0 : -1;
    expect(await trim(offset, request)).toMatchObject({ errorCode: ERRORS[error], lowWatermark });
  });
});

describe('DescribeLogDirs', () => {
  const describeLogDirs = (topics, version = 4) => client.call(LOG_DIRS, version, { topics });

  it.each([0, 1, 2, 3, 4])('version %i reports the bytes of a partition on each engine', async (version) => {
    const batch = makeBatch({ payload: 1000 });
    const { length } = batch;
    await client.storage.shard(topic, 1).append([batch]);
    const { results } = await describeLogDirs(
      [
        { topic: 't', partitions: [1, 7] },
        { topic: 'nope', partitions: [0] },
      ],
      version,
    );
    expect(results.find(({ logDir }) => logDir === 'memory')).toMatchObject({
      errorCode: 0,
      topics: [{ name: 't', partitions: [{ partitionIndex: 1, partitionSize: length, isFutureKey: false }] }],
    });
  });

  it('omits the topics that the client may not describe', async () => {
    await client.storage.createTopic('salaries');
    client.services.authorizer.authorize = (_, __, resource) => resource.name !== 'salaries';
    expect((await describeLogDirs(null)).results[0].topics.map(({ name }) => name)).toEqual(['t']);
  });

  it('describes all partitions without opening any', async () => {
    await client.storage.createTopic('many', { overrides: { shards: 3000 } });
    const shard = vi.spyOn(client.storage, 'shard');
    const { results } = await describeLogDirs(null);
    expect(results[0].topics.map(({ name, partitions }) => [name, partitions.length])).toEqual([
      ['t', 2],
      ['many', 3000],
    ]);
    expect(shard).not.toHaveBeenCalled();
  });
});

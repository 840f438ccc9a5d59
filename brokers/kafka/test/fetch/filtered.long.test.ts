import { decodeRecords, encodeBatch, forEachBatch, type Storage, systemClock } from '@robustmq/core';
import { CODECS, isControl } from '@robustmq/core/internal/batch';
import { LocalNodes } from '@robustmq/core/internal/testing';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { FilteredTopics } from '../../src/filtered/filtered-topics.ts';
import { consumerGroups } from '../../src/groups/consumer-groups.ts';
import { CoreClient } from '../support/core-client.ts';
import { fetchOne, produceTo } from '../support/requests.ts';

const EU = 't?region=eu';
let storage: Storage;
let client: CoreClient;
let clients: CoreClient[];

beforeEach(async () => {
  ({ storage } = await openNode());
  await storage.createTopic('t');
  clients = [];
  client = connect();
});

afterEach(async () => {
  for (const one of clients) one.connection.close('client');
  await storage.close();
});

function connect(surroundings = {}, shared = {}) {
  clients.push(new CoreClient(surroundings, { storage, clock: systemClock, ...shared }));
  return clients.at(-1);
}

const record = (region, value = region, timestamp = 1) => ({
  timestamp,
  key: null,
  value: Buffer.from(value),
  headers: [{ key: 'region', value: Buffer.from(region) }],
});
const append = (records, options = {}, name = 't') =>
  storage.shard(storage.topic(name), 0).append([encodeBatch(records, options)]);
const metadata = async (name, from = client) =>
  (await from.call(3, 12, { topics: [{ name, topicId: '' }], allowAutoTopicCreation: true })).topics[0];

/** Fetches one partition, and formats records as `offset:value@timestamp` and markers as `offset`. */
async function fetched(name, offset, { version = 12, from = client, ...options } = {}) {
  const { responses } = await from.call(1, version, fetchOne(name, offset, options));
  const [partition] = responses[0].partitions;
  const records = [];
  forEachBatch(partition.records, (header, at) => {
    for (const one of decodeRecords(partition.records, {}, at))
      records.push(isControl(header) ? `${one.offset}` : `${one.offset}:${Buffer.from(one.value)}@${one.timestamp}`);
  });
  return { ...partition, records, bytes: partition.records.length };
}

it('a consumer gets exactly the matching records and reaches the end, for any codec, transaction, offset and fetch size', async () => {
  const batch = fc.record({
    regions: fc.array(fc.constantFrom('eu', 'us', 'us'), { minLength: 1, maxLength: 6 }),
    codec: fc.constantFrom(...CODECS),
    outcome: fc.constantFrom(undefined, 'commit', 'abort'),
  });
  let run = 0;
  const property = fc.property(
    fc.array(batch, { minLength: 1, maxLength: 8 }),
    fc.record({ start: fc.nat(5), isolationLevel: fc.nat(1), partitionMaxBytes: fc.constantFrom(1, 500, 100_000) }),
    async (batches, { start, ...options }) => {
      const name = `t${run++}`;
      const shard = storage.shard(await storage.createTopic(name), 0);
      const wanted = [];
      for (const [id, { regions, codec, outcome }] of batches.entries()) {
        const records = regions.map((region, at) => record(region, region.repeat(100), 100 - at));
        const transaction = outcome && { transactional: true, producer: { id, epoch: 0, sequence: 0 } };
        const { base } = await append(records, { codec, ...transaction }, name);
        if (outcome) await shard.endTransaction({ producerId: id, producerEpoch: 0, outcome });
        for (const [at, { value, timestamp }] of records.entries())
          if (regions[at] === 'eu' && base + at >= start && !(outcome === 'abort' && options.isolationLevel === 1))
            wanted.push(`${base + at}:${value}@${timestamp}`);
      }
      const { committed } = await shard.offsets();
      const got = [];
      for (let at = start; at < committed;) {
        const { records, abortedTransactions } = await fetched(`${name}?region=eu`, at, options);
        expect(abortedTransactions ?? []).toEqual([]);
        got.push(...records.filter((one) => one.includes(':')));
        const next = Number.parseInt(records.at(-1), 10) + 1;
        expect(next).toSatisfy((offset) => offset > at && offset <= committed);
        at = next;
      }
      expect(got).toEqual(wanted);
    },
  );
  await fc.assert(property, { numRuns: 60 });
});

it('a filtered compressed batch stays small', async () => {
  const large = 'x'.repeat(100_000);
  await append([record('eu', large), record('us', large)], { codec: 'gzip' });
  const { records, bytes } = await fetched(EU, 0);
  expect(records).toEqual([`0:${large}@1`, '1']);
  expect(bytes).toBeLessThan(1000);
});

it('a fetch keeps waiting for a match while other records arrive, and stops at an open transaction', async () => {
  const waiting = fetched(EU, 0, { maxWaitMs: 60_000, partitionMaxBytes: 1, isolationLevel: 1 });
  for (const region of ['us', 'us', 'eu']) await append([record(region)]);
  expect((await waiting).records).toEqual(['2:eu@1']);
  await append([record('eu')], { transactional: true, producer: { id: 1, epoch: 0, sequence: 0 } });
  expect(await fetched(EU, 3, { isolationLevel: 1 })).toMatchObject({ records: [], lastStableOffset: 3 });
});

it('an older client gets no marker, and the node resumes where its last scan ended', async () => {
  for (const region of ['us', 'us', 'eu', 'us', 'eu']) await append([record(region)]);
  const answers = [];
  for (const offset of [0, 0, 0, 3, 3])
    answers.push((await fetched(EU, offset, { version: 10, partitionMaxBytes: 1 })).records);
  expect(answers).toEqual([[], [], ['2:eu@1'], [], ['4:eu@1']]);
});

it('filtering a large batch yields to the event loop', async () => {
  await append(Array(40_000).fill(record('us', '')));
  let steps = 0;
  // each clock reading advances time by one millisecond
  const from = connect({}, { clock: { ...systemClock, monotonic: () => steps++ } });
  const seen = new Set();
  let sampler = setImmediate(function again() {
    seen.add(steps);
    sampler = setImmediate(again);
  });
  expect((await fetched(EU, 0, { from })).records).toEqual(['39999']);
  clearImmediate(sampler);
  expect(seen.size).toBeGreaterThan(50);
});

it('a filtered topic has its own id, which is valid until the source topic is deleted; other nodes resolve the id by asking their peers', async () => {
  await append([record('us'), record('eu')]);
  const { topicId, name, partitions } = await metadata(EU);
  expect([name, partitions]).toEqual([EU, (await metadata('t')).partitions]);
  expect([storage.topic('t').id, (await metadata('t?region=us')).topicId]).not.toContain(topicId);
  expect((await fetched('', 0, { version: 17, topicId })).records).toEqual(['1:eu@1']);
  const restarted = connect();
  const byId = { version: 17, topicId, from: restarted };
  expect((await fetched('', 0, byId)).errorCode).toBe(ERRORS.UNKNOWN_TOPIC_ID);
  expect((await metadata(EU, restarted)).topicId).toBe(topicId);
  await storage.deleteTopic('t');
  await storage.createTopic('t');
  expect((await fetched('', 0, byId)).errorCode).toBe(ERRORS.UNKNOWN_TOPIC_ID);

  const [nodes, links] = [new Nodes(), new LocalNodes(systemClock)];
  const [one, two] = await Promise.all(
    [await nodes.start(1), await nodes.start(2)].map(({ storage }, at) => {
      const own = connect({}, { storage, id: at + 1 });
      own.services.filtered = new FilteredTopics(storage, { nodes: links.of(at + 1), node: at + 1, service: 'f' });
      return own;
    }),
  );
  const topic = await one.storage.createTopic('t', { overrides: { shards: 1 } });
  await expect
    .poll(() => [one, two].every(({ storage }) => storage.placement.nodes().length === 2 && storage.topic('t')))
    .toBeTruthy();
  await one.storage.shard(topic, 0).append([encodeBatch([record('eu')])]);
  const [leader, other] = one.storage.ownerOf(topic, 0).node === 1 ? [one, two] : [two, one];
  const peerMetadata = await metadata(EU, other);
  expect((await fetched('', 0, { version: 17, topicId: peerMetadata.topicId, from: leader })).records).toEqual([
    '0:eu@1',
  ]);
  await nodes.close();
});

it('a filtered topic cannot be written, created, deleted or listed, and a real topic of that name takes precedence', async () => {
  const words = 't__where__region__is__eu';
  const { topicId } = await metadata(EU);
  for (const [version, request] of [
    [8, produceTo(EU)],
    [8, produceTo(words)],
    [13, produceTo('', { topicId })],
  ])
    expect((await client.call(0, version, request)).responses[0].partitionResponses[0].errorCode).toBe(
      ERRORS.INVALID_TOPIC_EXCEPTION,
    );
  const deleted = await client.call(20, 6, { topics: [{ name: null, topicId }], timeoutMs: 1000 });
  expect(deleted.responses[0].errorCode).toBe(ERRORS.INVALID_TOPIC_EXCEPTION);
  for (const name of ['u?a=b', 'u__where__a__is__b'])
    expect((await metadata(name)).errorCode).toBe(ERRORS.UNKNOWN_TOPIC_OR_PARTITION);
  for (const name of ['t?region', 'u?']) expect((await metadata(name)).errorCode).toBe(ERRORS.INVALID_TOPIC_EXCEPTION);
  expect((await client.call(3, 12, { topics: null })).topics.map(({ name }) => name)).toEqual(['t']);
  const real = await storage.createTopic(words);
  expect((await metadata(words)).topicId).toBe(real.id);
});

it('reading a filtered topic by name or by id needs permission on its source topic', async () => {
  const from = connect({ authorize: (_, operation, { name }) => name !== 't' || operation === 'describe' });
  const { topicId } = await metadata(EU, from);
  expect((await fetched(EU, 0, { from })).errorCode).toBe(ERRORS.TOPIC_AUTHORIZATION_FAILED);
  expect((await fetched('', 0, { from, version: 17, topicId })).errorCode).toBe(ERRORS.TOPIC_AUTHORIZATION_FAILED);
  const only = connect({ authorize: (_, __, { name }) => name === 't' });
  expect((await fetched(EU, 0, { from: only })).errorCode).toBe(ERRORS.NONE);
});

it('a group has separate offsets for each filter; an operator can see them and their lag, and reset them', async () => {
  await append(Array(9).fill(record('eu')));
  const names = ['t', EU, 't__where__region__is__us'];
  const topics = names.map((name, at) => ({
    name,
    partitions: [{ partitionIndex: 0, committedOffset: at + 1, committedMetadata: '' }],
  }));
  await client.coordinators.groups.shards();
  await client.call(8, 8, { groupId: 'g', generationIdOrMemberEpoch: -1, memberId: '', topics });
  const offsets = async (asked) =>
    (await client.call(9, 7, { groupId: 'g', topics: asked, groups: [] })).topics.map(
      ({ name, partitions }) => `${name} ${partitions[0].committedOffset}`,
    );
  expect(await offsets(null)).toEqual(names.map((name, at) => `${name} ${at + 1}`));
  const operator = consumerGroups(client.coordinators.groups, storage);
  await operator.reset('g', [{ topic: EU, shard: 0, offset: 7 }]);
  expect(await offsets([{ name: EU, partitionIndexes: [0] }])).toEqual([`${EU} 7`]);
  expect((await operator.describe('g')).positions).toContainEqual({ topic: EU, shard: 0, offset: 7, end: 9, lag: 2 });
  await expect(operator.reset('g', [{ topic: 't?x', shard: 0, offset: 0 }])).rejects.toMatchObject({
    code: 'FILTER_INVALID',
  });
});

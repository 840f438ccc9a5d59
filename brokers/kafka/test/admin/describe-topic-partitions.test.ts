import { expect, test } from 'vitest';
import { ERRORS } from '../../src/error-codes.ts';
import { CoreClient } from '../support/core-client.ts';

async function clientWith(shardsByTopic, options = {}) {
  const client = new CoreClient(options);
  for (const [name, shards] of Object.entries(shardsByTopic))
    await client.storage.createTopic(name, { overrides: { shards } });
  return client;
}

const page = (client, names, rest = {}) => client.call(75, 0, { topics: names.map((name) => ({ name })), ...rest });
const partitionsIn = ({ topics }) =>
  topics.flatMap(({ name, partitions }) => partitions.map(({ partitionIndex }) => `${name}-${partitionIndex}`));
const errorsIn = ({ topics }) => topics.map(({ name, errorCode }) => [name, errorCode]);

async function allPages(client, names, responsePartitionLimit) {
  const pages = [];
  let cursor = null;
  do {
    const answer = await page(client, names, { responsePartitionLimit, cursor });
    pages.push(partitionsIn(answer));
    cursor = answer.nextCursor;
  } while (cursor !== null);
  return pages;
}

test('a topic is described as in Metadata, with the authorized operations', async () => {
  const client = await clientWith({ t: 2 });
  const metadata = await client.call(3, 13, { topics: null, includeTopicAuthorizedOperations: true });
  const answer = await page(client, ['t']);
  expect(answer).toMatchObject({ topics: metadata.topics, nextCursor: null });
  expect(answer.topics[0].partitions[1]).toMatchObject({ leaderId: 1, eligibleLeaderReplicas: [], lastKnownElr: [] });
});

test.each([-1, 0, 1, 2, 3, 4, 5, 6, 7])(
  'pages of at most %i partitions list each partition once, in order',
  async (limit) => {
    const client = await clientWith({ c: 1, a: 3, b: 2 });
    const all = ['a-0', 'a-1', 'a-2', 'b-0', 'b-1', 'c-0'];
    for (const names of [[], ['b', 'c', 'a', 'b']]) {
      const pages = await allPages(client, names, limit);
      expect(pages.flat()).toEqual(all);
      expect(pages).toHaveLength(Math.ceil(all.length / Math.max(1, limit)));
    }
  },
);

test('a page has at most 2,000 partitions, whatever the client asks for', async () => {
  const client = await clientWith({ a: 1000, b: 1000, c: 1 });
  expect((await allPages(client, [], 1_000_000)).map(({ length }) => length)).toEqual([2000, 1]);
});

test('paging continues after the topic of the cursor is deleted', async () => {
  const client = await clientWith({ a: 2, b: 1 });
  const { nextCursor: cursor } = await page(client, [], { responsePartitionLimit: 1 });
  await client.call(20, 5, { topicNames: ['a'], timeoutMs: 1000 });
  expect(partitionsIn(await page(client, [], { cursor }))).toEqual(['b-0']);
  expect(errorsIn(await page(client, ['a', 'b'], { cursor }))).toEqual([
    ['a', ERRORS.UNKNOWN_TOPIC_OR_PARTITION],
    ['b', ERRORS.NONE],
  ]);
  expect(client.storage.topic('a')).toBeUndefined();
});

test('a cursor with a negative partition, or for a topic that was not requested, is refused', async () => {
  const client = await clientWith({ a: 1, b: 1 });
  for (const cursor of [
    { topicName: 'a', partitionIndex: -1 },
    { topicName: 'b', partitionIndex: 0 },
  ])
    expect(errorsIn(await page(client, ['a'], { cursor }))).toEqual([['a', ERRORS.INVALID_REQUEST]]);
  const pastTheEnd = { topicName: 'a', partitionIndex: 7 };
  expect(partitionsIn(await page(client, [], { cursor: pastTheEnd }))).toEqual(['b-0']);
});

test('neither a page nor its cursor reveals a topic that the user may not describe', async () => {
  const denied = new Set(['b', 'missing']);
  const client = await clientWith(
    { a: 1, b: 1, c: 2 },
    { authorize: (_user, _operation, { name }) => !denied.has(name) },
  );
  const { nextCursor: cursor } = await page(client, [], { responsePartitionLimit: 1 });
  expect(cursor).toEqual({ topicName: 'c', partitionIndex: 0 });
  expect(errorsIn(await page(client, ['b', 'missing']))).toEqual([
    ['b', ERRORS.TOPIC_AUTHORIZATION_FAILED],
    ['missing', ERRORS.TOPIC_AUTHORIZATION_FAILED],
  ]);
  denied.add('c');
  expect(await page(client, [], { cursor })).toMatchObject({ topics: [], nextCursor: null });
});

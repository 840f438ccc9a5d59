/** The routes behind the dashboard's views of dead letters, delayed and retained messages, and clients. */
import { EXPIRY_HEADERS } from '@robustmq/core/internal/broker';
import { connectAsync } from 'mqtt';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { TLS } from '../../../../test/support/dial.ts';
import { startMessageNode } from '../../../../test/support/message-node.ts';
import { command, urlOf, withNode } from '../../support/node-fixture.ts';

const node = await startMessageNode();
const { api } = node;
afterAll(() => node.stop());
await node.addUser('ann', 'write');

async function allPages(path, user) {
  const pages = [await api('GET', path, undefined, user)];
  while (pages.at(-1).next !== undefined)
    pages.push(await api('GET', `${path}&after=${encodeURIComponent(pages.at(-1).next)}`, undefined, user));
  return pages;
}

async function treeOf(prefix, limit = 100, user = undefined) {
  const pages = await allPages(`retained/tree?${new URLSearchParams({ prefix, limit })}`, user);
  return pages.flatMap(({ children }) =>
    children.map(({ name, value, prefix, count, hasMore }) =>
      prefix === undefined ? `${name}=${value}` : `${prefix} ${count}${hasMore ? '+' : ''}`,
    ),
  );
}

test('the tree of retained messages is the same with any page size, and leaves out deleted messages', async () => {
  expect(await treeOf('')).toEqual([]);
  const names = ['/x', 'a', 'a-z', 'a/', 'a//d', 'a/b', 'a/b/c', 'a0', 'gone/1', 'é/1', 'é/2'];
  await node.retain(names.map((name) => [name, 'on']));
  await node.retain(['gone/1', 'é/2'].map((name) => [name, '']));
  for (const limit of [1, 2, 100]) {
    expect(await treeOf('', limit)).toEqual(['/ 1', 'a=on', 'a-z=on', 'a/ 4', 'a0=on', 'é/ 1']);
    expect(await treeOf('a/', limit)).toEqual(['a/=on', 'a// 1', 'a/b=on', 'a/b/ 1']);
  }
  expect(await api('GET', 'retained/tree?prefix=a')).toMatchObject({ code: 'REQUEST_INVALID' });
});

test('a branch is counted up to 1,000 messages, and its neighbours are still listed', async () => {
  const branch = (name, length) => Array.from({ length }, (_, at) => [`big/${name}/${at}`, 'on']);
  await node.retain([...branch('a', 1001), ['big/a0', 'on'], ...branch('b', 1000), ...branch('c', 1)]);
  expect(await treeOf('big/')).toEqual(['big/a/ 1000+', 'big/a0=on', 'big/b/ 1000', 'big/c/ 1']);
});

test('the tree follows a name that moved between shards, a deleted topic and an expired message', async () => {
  await api('POST', 'topics', { name: 'lamps', settings: { shards: 2 } });
  const write = (shard, timestamp, value, ...headers) =>
    api('POST', 'topics/lamps/records', {
      records: [{ shard, timestamp, value, headers: [{ key: 'robust.mqtt.retain', value: '1' }, ...headers] }],
    });
  await node.retain([['lamps', 'first']]);
  const lamps = async () => (await treeOf('')).filter((child) => child.startsWith('lamps'));
  const now = Date.now();
  await write(0, now + 1000, 'old');
  await write(1, now + 2000, 'new');
  expect(await lamps()).toEqual(['lamps=new']);
  await write(0, now + 3000, '');
  expect(await lamps()).toEqual([]);
  await write(1, now + 4000, 'expired', { key: EXPIRY_HEADERS.at, value: `${now - 1000}` });
  expect(await lamps()).toEqual([]);
  await write(1, now + 5000, 'last');
  expect(await lamps()).toEqual(['lamps=last']);
  await api('DELETE', 'topics/lamps');
  expect(await lamps()).toEqual([]);
});

test('the tree and the value leave out what the user may not read', async () => {
  const large = 'x'.repeat(256 * 1024 + 1);
  await node.retain([
    ['p/open/1', large],
    ['p/open/secret', 'on'],
    ['p/closed/secret', 'on'],
  ]);
  const rule = { effect: 'deny', user: 'ann', operations: ['read'], resource: 'mqtt-topic', name: 'p/+/secret' };
  await api('POST', 'rules', rule);
  expect(await treeOf('p/', 100, 'ann')).toEqual(['p/open/ 1']);
  const messageOf = (name, user) => api('GET', `retained/message?name=${name}`, undefined, user);
  expect(await messageOf('p/open/secret', 'ann')).toMatchObject({ code: 'NOT_AUTHORIZED' });
  expect(await messageOf('p/open/1', 'ann')).toMatchObject({
    message: { bytes: large.length, value: large.slice(1) },
    mayDelete: false,
  });
  expect(await messageOf('p/none')).toEqual({ mayDelete: true });
  expect(await messageOf('p/%23')).toMatchObject({ code: 'REQUEST_INVALID' });
});

test('a filled page of delayed messages examines at most 2,000, and says which ones the user may cancel', async () => {
  const schedule = (topic, delay, values, user) =>
    api('POST', `topics/${topic}/later`, { delay, records: values.map((value) => ({ value })) }, user);
  await schedule('rare', '1h', ['a']);
  await schedule('common', '2h', Array(2000).fill('x'));
  const { scheduled } = await schedule('rare', '3h', ['b'], 'ann');
  await schedule('rare', '4h', ['c']);
  await schedule('rare', '5h', ['d']);
  await api('POST', 'rules', { effect: 'deny', user: 'ann', operations: ['delete'], resource: 'topic', name: 'rare' });
  const pages = await allPages('later?topic=rare&limit=2&fill', 'ann');
  expect(pages.map(({ messages }) => messages.map(({ record }) => record.value))).toEqual([['a'], ['b', 'c'], ['d']]);
  expect(pages.flatMap(({ cancellable }) => cancellable)).toEqual([scheduled[0].id]);
});

test("dead-letter topics are listed in pages, and include RocketMQ's", async () => {
  await node.deadLetter('jobs', [{ value: 'x' }]);
  (await node.deadLetterInRocketMq('billing', 'x')).close();
  for (let at = 0; at < 6; at++)
    await api('POST', 'topics', { name: `s${at}`, settings: { deadLetterTopic: 'shared' } });
  expect(await api('GET', 'dead-letters?limit=2')).toMatchObject({
    topics: [
      { name: '.DLQ.billing', rocketmqGroup: 'billing', exists: true },
      { name: 'jobs.failed', of: ['jobs'], exists: true, mayRead: true },
    ],
    total: 3,
  });
  expect((await api('GET', 'dead-letters?limit=2&skip=2')).topics).toEqual([
    { name: 'shared', of: ['s0', 's1', 's2', 's3', 's4'], sourceCount: 6, exists: false, mayRead: true },
  ]);
  expect((await api('GET', 'dead-letters?search=SHA')).topics).toMatchObject([{ of: { length: 6 } }]);
  expect(await api('GET', 'dead-letters?limit=101')).toMatchObject({ code: 'REQUEST_INVALID' });
  const { out } = await command(['dead', 'ls'], { env: { ROBUST_ADMIN_URL: node.url.slice(0, -1) } });
  expect(out).toMatch(/\.DLQ\.billing +those of the RocketMQ group billing/);
});

test('clients are listed in pages by client id, with their transport', () => {
  const listeners = [{}, { tls: TLS }, { webSocket: true }, { tls: TLS, webSocket: true }].map((one) => ({
    port: 0,
    ...one,
  }));
  return withNode({ sets: [`brokers.mqtt=${JSON.stringify({ listeners })}`] }, async (own) => {
    const ports = own.listeners().filter(({ protocol }) => protocol.startsWith('mqtt'));
    for (const [at, scheme] of ['mqtt', 'mqtts', 'ws', 'wss'].entries()) {
      const options = { clientId: `${3 - at}`, reconnectPeriod: 0, rejectUnauthorized: false };
      const client = await connectAsync(`${scheme}://127.0.0.1:${ports[at].port}`, options);
      onTestFinished(() => client.endAsync(true));
    }
    const list = async (query) => (await fetch(`${urlOf(own)}/api/v1/clients?${new URLSearchParams(query)}`)).json();
    const first = await list({ sorted: 1, limit: 3 });
    const second = await list({ after: first.next, limit: 3 });
    expect([first, second].map(({ clients }) => clients.map((one) => `${one.clientId} ${one.transport}`))).toEqual([
      ['0 wss', '1 ws', '2 tls'],
      ['3 tcp'],
    ]);
    expect(second.next).toBeUndefined();
    expect(await list({ protocol: 'kafka' })).toEqual({ clients: [], more: false });
  });
});

import type { Socket } from 'node:net';
import { shardOf } from '@robustmq/broker-common/internal/topics';
import { StorageError } from '@robustmq/core';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { connectAsync, type IClientOptions, connect as mqttConnect } from 'mqtt';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { TwoStores } from '../../../core/test/storage/two-stores.ts';
import { type StartedBroker, type StartOptions, startOn } from './start-broker.ts';

const mappings = ['bad', 'good'].map((topic) => ({ match: `${topic}/#`, topic }));
const OPTIONS = { keepalive: 0, reconnectPeriod: 0 };
const PERSISTENT = { clientId: 'device', clean: false };

let world: TwoStores;
let node: StartedBroker<TwoStores['storage']>;
beforeEach(async () => {
  world = await new TwoStores().start();
  await world.topic('bad');
  await world.topic('good');
  await startBroker();
});
afterEach(async () => {
  world.heal();
  await run(node.broker.close());
  await world.close();
});

/** Virtual time runs for as long as the work takes. */
const run = <T>(work: Promise<T>): Promise<T> => world.within(120_000, work);

async function startBroker(options: StartOptions = {}) {
  node = await run(startOn(world.storage, { mappings }, { clock: world.clock, outsideTest: true, ...options }));
}

async function restart(fault: TwoStores['fault']) {
  await run(node.broker.close());
  world.fault = fault;
  await world.start();
  await startBroker();
}

async function publish(name: string, value: string, retain = false) {
  const client = await run(connectAsync(node.url, OPTIONS));
  await run(client.publishAsync(name, value, { qos: 1, retain }));
  await run(client.endAsync());
}

async function connect(options: IClientOptions = {}) {
  const client = mqttConnect(node.url, { ...OPTIONS, ...options });
  // Nagle's algorithm delays packets in real time, while the virtual clock runs on
  (client.stream as Socket).setNoDelay(true);
  const messages: string[] = [];
  client.on('message', (name, value) => messages.push(`${name} ${value}`)).on('error', () => {});
  await run(new Promise((resolve) => client.once('connect', resolve)));
  /** Resolves to all messages so far once this one has arrived. */
  const until = async (last: string) => {
    while (!messages.includes(last)) await new Promise((resolve) => client.once('message', resolve));
    return messages;
  };
  const ping = () =>
    new Promise<void>((resolve) => {
      client.on('packetreceive', ({ cmd }) => cmd === 'pingresp' && resolve());
      client.sendPing();
    });
  const subscribe = (filter: string | string[]) => client.subscribeAsync(filter, { qos: 1 });
  return { client, until, ping, subscribe, leave: () => run(ping().then(() => client.endAsync())) };
}

describe('retained messages while a store hangs after a crash', () => {
  beforeEach(async () => {
    await publish('good/a', 'retained', true);
    await publish('bad/a', 'replaced', true);
    await world.pass(100);
    await publish('bad/a', 'retained', true);
    await restart('hangs');
  });

  test.each([[['#']], [['bad/#', 'bad/b', 'good/#']]])('%j gets the healthy ones within a second', async (filters) => {
    const { client, subscribe, until } = await connect();
    const live = subscribe(filters).then(() => client.publishAsync('good/a', 'live'));
    await world.within(1000, Promise.all([live, until('good/a live')]));
    client.publish('bad/a', 'live');
    await world.pass(2000);
    world.heal();
    expect(await run(until('bad/a live'))).toEqual(['good/a retained', 'good/a live', 'bad/a retained', 'bad/a live']);
  });

  test('a session that returns gets only those that it is still owed', async () => {
    const first = await connect(PERSISTENT);
    await run(Promise.all([first.subscribe('#'), first.until('good/a retained')]));
    await first.leave();
    const { until } = await connect(PERSISTENT);
    await publish('good/a', 'live');
    await run(until('good/a live'));
    world.heal();
    await publish('bad/a', 'live');
    expect(await run(until('bad/a live'))).toEqual(['good/a live', 'bad/a retained', 'bad/a live']);
  });

  test('none follow an UNSUBSCRIBE', async () => {
    const { client, subscribe, until } = await connect();
    await run(subscribe(['#', 'bad/b']));
    await run(client.unsubscribeAsync('#'));
    world.heal();
    await publish('bad/b', 'live');
    expect(await run(until('bad/b live'))).toEqual(['good/a retained', 'bad/b live']);
  });
});

test('a retained message that was not copied before the crash arrives after a long outage', async () => {
  await publish('bad/a', 'replaced', true);
  await world.pass(100);
  const { client } = await connect();
  // the copy waits for the clock
  await client.publishAsync('bad/a', 'retained', { qos: 1, retain: true });
  await restart('refuses');
  const { subscribe, until } = await connect();
  await run(subscribe('#'));
  await world.pass(45_000);
  world.heal();
  await publish('bad/a', 'live');
  expect(await run(until('bad/a live'))).toEqual(['bad/a retained', 'bad/a live']);
});

describe('a subscription made while a shard cannot open gets exactly the later messages', () => {
  const returns = {
    'to the same process': async () => {},
    'after a restart': () => restart(undefined),
    'while the store hangs again': () => restart('hangs'),
  };
  describe.each(['#', '$share/group/#'])('%s', (filter) => {
    test.each(Object.entries(returns))('if its session returns %s', async (_, beforeReturn) => {
      await publish('bad/a', 'before');
      await restart('hangs');
      const first = await connect(PERSISTENT);
      await run(first.subscribe(filter));
      await first.leave();
      const second = await connect(PERSISTENT);
      await run(second.subscribe(filter));
      await second.leave();
      world.heal();
      await publish('bad/a', 'after');
      await beforeReturn();
      const { until, ping } = await connect(PERSISTENT);
      await run(ping());
      world.heal();
      await publish('bad/a', 'live');
      expect(await run(until('bad/a live'))).toEqual(['bad/a after', 'bad/a live']);
    });
  });

  test('and an older subscription keeps its backlog', async () => {
    const first = await connect(PERSISTENT);
    await run(first.subscribe(['bad/a', 'good/a']));
    await first.leave();
    for (const name of ['bad/a', 'bad/b']) await publish(name, 'before');
    await restart('hangs');
    const second = await connect(PERSISTENT);
    await run(second.subscribe('+/b'));
    await second.leave();
    world.heal();
    await publish('bad/b', 'after');
    const { until } = await connect(PERSISTENT);
    expect(await run(until('bad/b after'))).toEqual(['bad/a before', 'bad/b after']);
  });

  test('and a group that a new member restarts keeps the backlog of an older one', async () => {
    await publish('bad/a', 'before');
    const old = await connect(PERSISTENT);
    await run(old.subscribe('$share/group/#'));
    await old.leave();
    await publish('bad/a', 'backlog');
    await restart('hangs');
    const added = await connect();
    await run(added.subscribe('$share/group/#'));
    const { until, ping } = await connect(PERSISTENT);
    await run(ping());
    await added.leave();
    world.heal();
    await publish('bad/a', 'live');
    expect(await run(until('bad/a live'))).toEqual(['bad/a backlog', 'bad/a live']);
  });

  test('if a publisher is the first to open the shard', async () => {
    await publish('bad/a', 'before');
    await restart('refuses');
    const { client, subscribe, until } = await connect();
    await run(subscribe('#'));
    while (world.shards('bad')[0]?.unavailable === undefined) await world.clock.advance(10);
    world.heal();
    await world.clock.advance(60);
    await client.publishAsync('bad/a', 'after', { qos: 1 });
    await world.pass(1000);
    await publish('bad/a', 'live');
    expect(await run(until('bad/a live'))).toEqual(['bad/a after', 'bad/a live']);
  });
});

describe.each(['is open', 'cannot open'])('history while the store of a shard that %s hangs', (state) => {
  const V5 = { ...PERSISTENT, protocolVersion: 5, properties: { sessionExpiryInterval: 86_400 } } as const;

  async function subscribeFrom(from: string, earlierFilter?: string) {
    await publish('bad/a', 'too old');
    await world.clock.advance(600_000);
    for (const name of ['bad/a', 'good/a']) await publish(name, 'history');
    await restart(state === 'is open' ? undefined : 'hangs');
    const subscriber = await connect(V5);
    if (earlierFilter !== undefined) await run(subscriber.subscribe(earlierFilter));
    world.fault = 'hangs';
    await world.within(
      1000,
      subscriber.client.subscribeAsync('#', { qos: 1, properties: { userProperties: { from } } }),
    );
    return subscriber;
  }

  // server/test/node/hung-stores has the client that stays while the shard is open
  const clients = state === 'is open' ? ['returns'] : ['stays', 'returns'];
  test.each(clients)('comes from the other store first, to a client that %s', async (client) => {
    let subscriber = await subscribeFrom('5m');
    expect((await run(subscriber.until('good/a history'))).splice(0)).toEqual(['good/a history']);
    if (client === 'returns') await subscriber.leave();
    world.heal();
    await publish('bad/a', 'live');
    if (client === 'returns') {
      await restart(undefined);
      subscriber = await connect(V5);
    }
    expect(await run(subscriber.until('bad/a live'))).toEqual(['bad/a history', 'bad/a live']);
  });

  test("does not rewind the session's other subscriptions", async () => {
    const first = await subscribeFrom('5m', 'bad/a');
    await run(first.until('good/a history'));
    await first.leave();
    world.heal();
    await publish('bad/a', 'live');
    expect(await run((await connect(V5)).until('bad/a live'))).toEqual(['bad/a history', 'bad/a live']);
  });

  test('skips no later message if it starts beyond the end', async () => {
    await (await subscribeFrom('1000')).leave();
    world.heal();
    await publish('bad/a', 'live');
    expect(await run((await connect(V5)).until('bad/a live'))).toEqual(['bad/a live']);
  });
});

test.each(['hangs', 'refuses'] as const)('a resend from a store that %s delays only its own shard', async (fault) => {
  const first = await connect(PERSISTENT);
  await run(first.subscribe('#'));
  // the PUBACKs are never sent
  first.client.stream.write = () => true;
  for (const name of ['bad/a', 'good/a']) await publish(name, 'sent');
  await run(first.until('good/a sent'));
  await restart(undefined);
  for (const name of ['bad/a', 'good/a']) await publish(name, 'new');
  world.fault = fault;
  const { until } = await connect(PERSISTENT);
  await world.within(1000, until('good/a new'));
  world.heal();
  expect(await run(until('bad/a new'))).toEqual(['good/a sent', 'good/a new', 'bad/a sent', 'bad/a new']);
});

describe.each(['hangs', 'refuses'] as const)('a connection that also publishes to a store that %s', (fault) => {
  test.each([
    [0, {}],
    [1, {}],
    [2, {}],
    [2, PERSISTENT],
  ] as const)('keeps publishing, subscribing and pinging at QoS %i %j', async (qos, options) => {
    const { client, subscribe, until, ping } = await connect(options);
    await run(subscribe('good/a'));
    world.fault = fault;
    const acks = ['bad/a', 'good/a'].map((name) => client.publishAsync(name, 'one', { qos }));
    await world.within(1000, Promise.all([until('good/a one'), ping()]));
    await world.within(1000, subscribe('bad/a'));
    world.heal();
    await run(Promise.all(acks));
    expect(await run(until('bad/a one'))).toEqual(['good/a one', 'bad/a one']);
  });

  test('drops the QoS 0 messages that exceed the backlog', async () => {
    const { client, subscribe, until } = await connect();
    await run(subscribe('good/a'));
    world.fault = fault;
    for (let i = 0; i < 20; i++) client.publish('bad/a', Buffer.alloc(500_000));
    client.publish('good/a', 'one');
    await expect.poll(() => node.metric('robust_publish_pending_bytes'), { timeout: 20_000 }).toBeGreaterThan(8e6);
    await world.pass(5000);
    await until('good/a one');
    expect(node.metric('robust_publish_dropped_total')).toBe(4);
  });
});

test('a QoS 2 message of a clean session is stored once if its node loses the shard during the append', async () => {
  const { client, subscribe, until } = await connect();
  await run(subscribe('good/a'));
  const [shard] = world.shards('good');
  const append = shard.append.bind(shard);
  vi.spyOn(shard, 'append').mockImplementationOnce(async (...args) => {
    await append(...args);
    throw new StorageError('NOT_OWNER', 'another node has taken the shard', { outcome: 'unknown' });
  });
  for (const value of ['one', 'two']) await run(client.publishAsync('good/a', value, { qos: 2 }));
  expect(await run(until('good/a two'))).toEqual(['good/a one', 'good/a two']);
});

describe.each(['a single node', 'a cluster'])('QoS 2 messages that wait for a store on %s', (kind) => {
  beforeEach(async () => {
    if (kind === 'a single node') return;
    await run(node.broker.close());
    await startBroker({ nodes: new LocalNodes(world.clock).of(1) });
  });

  test("delay neither their session's other messages nor its subscriptions", async () => {
    const { client, subscribe, until } = await connect(PERSISTENT);
    world.fault = 'hangs';
    const stuck = client.publishAsync('bad/a', 'one', { qos: 2 });
    await world.within(1000, subscribe('+/a'));
    client.publish('good/a', 'one', { qos: 2 });
    await world.within(1000, until('good/a one'));
    world.heal();
    await run(stuck);
    expect(await run(until('bad/a one'))).toEqual(['good/a one', 'bad/a one']);
  });

  test.each([
    ['stays away', ['bad/a will', 'bad/a last']],
    ['returns', ['bad/a last']],
  ])('a will outlasts the outage only if its client stays away: it %s', async (what, expected) => {
    const { subscribe, until } = await connect();
    await run(subscribe('bad/a'));
    const leaving = await connect({ ...PERSISTENT, will: { topic: 'bad/a', payload: 'will', qos: 1 } });
    world.fault = 'refuses';
    await run(new Promise((resolve) => leaving.client.stream.end().once('close', resolve)));
    await world.pass(120_000);
    if (what === 'returns') await connect(PERSISTENT);
    await world.pass(120_000);
    world.heal();
    await world.pass(60_000);
    await publish('bad/a', 'last');
    expect(await run(until('bad/a last'))).toEqual(expected);
  });

  test('delay no other session or will in their shard', async () => {
    const ids = Array.from({ length: 400 }, (_, i) => `c${i}`).filter((id) => shardOf(Buffer.from(id), 16) === 0);
    const session = (more = {}) => connect({ clientId: ids.pop(), clean: false, ...more });
    const leaving = await session({ will: { topic: 'good/a', payload: 'will' } });
    const flooders = [];
    while (flooders.length < 8) flooders.push(await session());
    world.fault = 'hangs';
    const acks = flooders.map(({ client }) => client.publishAsync('bad/a', Buffer.alloc(900_000), { qos: 2 }));
    // one message is in flight, and five fill the queue
    let accepted = 0;
    for (const { ping } of flooders) void ping().then(() => accepted++);
    await expect.poll(() => world.clock.advance(1).then(() => accepted)).toBeGreaterThanOrEqual(6);

    const since = world.clock.monotonic();
    const { client, subscribe, until } = await session();
    await run(subscribe('good/a'));
    await run(client.publishAsync('good/a', 'one', { qos: 2 }));
    leaving.client.stream.destroy();
    expect(await run(until('good/a will'))).toEqual(['good/a one', 'good/a will']);
    expect(world.clock.monotonic() - since).toBeLessThan(1000);
    if (kind === 'a single node') expect(accepted).toBe(6);
    world.heal();
    await run(Promise.all(acks));
  });
});

describe('a subscription made while the read of committed records hangs gets exactly the later messages', () => {
  let older: Awaited<ReturnType<typeof connect>>;
  let release: () => void;
  beforeEach(async () => {
    await publish('bad/a', 'first');
    // the cache would serve these records, so delay the shard's reads instead of the store's
    const [shard] = world.shards('bad');
    const read = shard.read.bind(shard);
    const released = new Promise<void>((resolve) => (release = resolve));
    shard.read = (...args) => read(...args).finally(() => released);
    older = await connect();
    await run(older.subscribe('bad/b'));
    for (const name of ['bad/a', 'bad/b', 'bad/a']) await publish(name, 'before');
  });
  afterEach(() => release());

  async function messagesOf({ until }) {
    await publish('bad/a', 'after');
    await publish('good/a', 'live');
    await run(until('good/a live'));
    release();
    await run(until('bad/a after'));
    await publish('bad/a', 'live');
    return (await run(until('bad/a live'))).slice(1, -1);
  }

  describe.each(['+/a', '$share/group/+/a', ['good/b', '+/a']].map((filter) => [filter]))('%s', (filter) => {
    test.each(['stays', 'returns'])('if its session %s', async (kind) => {
      const first = await connect(PERSISTENT);
      await world.within(1000, first.subscribe(filter));
      if (kind === 'returns') await first.leave();
      expect(await messagesOf(kind === 'returns' ? await connect(PERSISTENT) : first)).toEqual(['bad/a after']);
    });
  });

  test('and an older subscription gets those records', async () => {
    await world.within(1000, older.subscribe('+/a'));
    expect(await messagesOf(older)).toEqual(['bad/b before', 'bad/a after']);
  });

  test('and the history that it asks for', async () => {
    const added = await connect({ protocolVersion: 5 });
    const properties = { userProperties: { from: 'earliest' } };
    await world.within(1000, added.client.subscribeAsync('+/a', { qos: 1, properties }));
    expect(await messagesOf(added)).toEqual(['bad/a first', 'bad/a before', 'bad/a before', 'bad/a after']);
  });
});

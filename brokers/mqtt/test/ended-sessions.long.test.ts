import { fakeAuthenticator } from '@robustmq/core/internal/testing';
import { afterEach, describe, expect, test } from 'vitest';
import { closeWorlds, World } from '../../common/test/state/world.ts';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';
import { startOn } from './start-broker.ts';

const running = [];

afterEach(async () => {
  // kill the nodes, because a clean stop of all of them at once would take seconds
  await Promise.all(running.splice(0).map(({ kill }) => kill()));
  await closeWorlds();
});

const PERSISTENT_SESSION = { clean: false, username: 'alice', properties: { sessionExpiryInterval: 600 } };

async function startOne(options) {
  return [await startOn((await new World().host()).node.storage, {}, options)];
}

async function startThree(options) {
  const cluster = new Cluster();
  const nodes = [await cluster.start(1, options), await cluster.start(2, options), await cluster.start(3, options)];
  running.push(...nodes);
  return nodes;
}

function fakeUsers() {
  const deleted = new Set();
  const listeners = [];
  return {
    ...fakeAuthenticator({ login: async ({ user }) => ({ name: user, tenant: 'default' }) }),
    isDeleted: (user) => deleted.has(user),
    onChange: (listener) => void listeners.push(listener),
    delete(user) {
      deleted.add(user);
      for (const listener of listeners) listener();
    },
  };
}

const WAYS_TO_LEAVE = {
  unsubscribes: async (port) => {
    const member = await Peer.connect(port, 'member', PERSISTENT_SESSION);
    member.send({ cmd: 'unsubscribe', messageId: 2, unsubscriptions: ['$share/g/a'] });
    while ((await member.next()).cmd === 'publish');
  },
  'ends its session': async (port) =>
    (await Peer.connect(port, 'member', PERSISTENT_SESSION)).leave({ sessionExpiryInterval: 0 }),
  'makes a clean start': (port) => Peer.connect(port, 'member', { ...PERSISTENT_SESSION, clean: true }),
  'is replaced by another user': (port) => Peer.connect(port, 'member', { ...PERSISTENT_SESSION, username: 'bob' }),
  'is deleted': (_, users) => users.delete('alice'),
};

describe.each([
  ['one node', startOne],
  ['three nodes', startThree],
])('on %s a shared group', (_, start) => {
  const subscriptionCount = (nodes) => nodes.reduce((sum, { metric }) => sum + metric('robust_subscriptions'), 0);

  /** Sets up a group whose members are offline, with one message in its backlog. */
  async function withBacklog(clients) {
    const authenticator = fakeUsers();
    const nodes = await start({ authenticator });
    const publisher = await Peer.connect(nodes[0].port, 'office');
    await publisher.publish('a', 'creates the topic');
    for (const client of clients) {
      const member = await Peer.connect(nodes[0].port, client, PERSISTENT_SESSION);
      await member.subscribe('$share/g/a');
      await member.leave();
    }
    await publisher.publish('a', 'old');
    return { nodes, office: publisher, authenticator, port: nodes.at(-1).port };
  }

  test.each(Object.keys(WAYS_TO_LEAVE))('is removed with its backlog when its last member %s', async (ending) => {
    const { nodes, office: publisher, authenticator, port } = await withBacklog(['member']);
    expect(subscriptionCount(nodes)).toBe(1);
    await WAYS_TO_LEAVE[ending](port, authenticator);
    await expect.poll(() => subscriptionCount(nodes)).toBe(0);
    const newcomer = await Peer.connect(port, 'newcomer');
    await newcomer.subscribe('$share/g/a');
    await publisher.publish('a', 'new');
    expect(await newcomer.take(1)).toEqual(['new']);
  });

  test('keeps its backlog while another member is offline', async () => {
    const { port } = await withBacklog(['member', 'other']);
    await WAYS_TO_LEAVE['makes a clean start'](port);
    const newcomer = await Peer.connect(port, 'newcomer');
    newcomer.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: '$share/g/a', qos: 1 }] });
    expect(await newcomer.take(1)).toEqual(['old']);
  });
});

test('a session whose subscriptions exceed one batch is stored, resumed and removed', async () => {
  const [{ port, broker }] = await startOne();
  const subscriptions = Array.from({ length: 2000 }, (_, at) => ({ topic: `${at}/${'x'.repeat(600)}`, qos: 1 }));
  const first = await Peer.connect(port, 'gateway', PERSISTENT_SESSION);
  first.send({ cmd: 'subscribe', messageId: 1, subscriptions });
  expect((await first.next()).granted).toEqual(subscriptions.map(() => 1));
  await first.leave();
  const list = () => broker.clients.sessions({ most: 10, search: '' });
  expect(await list()).toMatchObject([{ subscriptions: { count: 2000 } }]);
  expect((await Peer.connect(port, 'gateway')).connack).toMatchObject({ reasonCode: 0 });
  expect(await list()).toEqual([]);
});

test('a persistent session with the longest client id gets 256 subscriptions', async () => {
  const [{ port }] = await startOne();
  const client = await Peer.connect(port, 'c'.repeat(65_535), PERSISTENT_SESSION);
  const subscriptions = Array.from({ length: 257 }, (_, at) => ({ topic: `a/${at}`, qos: 1 }));
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions });
  expect((await client.next()).granted.slice(255)).toEqual([1, 0x97]);
});

import { ANONYMOUS } from '@robustmq/broker-common';
import { afterEach, describe, expect, test } from 'vitest';
import { closeWorlds, World } from '../../common/test/state/world.ts';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';
import { startOn } from './start-broker.ts';

const running = [];

afterEach(async () => {
  // a clean stop of all nodes at once would take seconds
  await Promise.all(running.splice(0).map(({ kill }) => kill()));
  await closeWorlds();
});

const KEPT = { clean: false, username: 'alice', properties: { sessionExpiryInterval: 600 } };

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
    login: async ({ user }) => ({ name: user, tenant: 'default' }),
    unnamed: () => ANONYMOUS,
    isDeleted: (user) => deleted.has(user),
    onChange: (listener) => void listeners.push(listener),
    delete(user) {
      deleted.add(user);
      for (const listener of listeners) listener();
    },
  };
}

const ENDINGS = {
  unsubscribes: async (port) => {
    const member = await Peer.connect(port, 'member', KEPT);
    member.send({ cmd: 'unsubscribe', messageId: 2, unsubscriptions: ['$share/g/a'] });
    while ((await member.next()).cmd === 'publish');
  },
  'ends its session': async (port) => (await Peer.connect(port, 'member', KEPT)).leave({ sessionExpiryInterval: 0 }),
  'makes a clean start': (port) => Peer.connect(port, 'member', { ...KEPT, clean: true }),
  'is replaced by another user': (port) => Peer.connect(port, 'member', { ...KEPT, username: 'bob' }),
  'is deleted': (_, users) => users.delete('alice'),
};

describe.each([
  ['one node', startOne],
  ['three nodes', startThree],
])('on %s a shared group', (_, start) => {
  const gauge = (nodes) => nodes.reduce((sum, { metric }) => sum + metric('robust_subscriptions'), 0);

  /** Sets up a group whose members are offline, with one message in its backlog. */
  async function withBacklog(clients) {
    const authenticator = fakeUsers();
    const nodes = await start({ authenticator });
    const office = await Peer.connect(nodes[0].port, 'office');
    await office.publish('a', 'creates the topic');
    for (const client of clients) {
      const member = await Peer.connect(nodes[0].port, client, KEPT);
      await member.subscribe('$share/g/a');
      await member.leave();
    }
    await office.publish('a', 'old');
    return { nodes, office, authenticator, port: nodes.at(-1).port };
  }

  test.each(Object.keys(ENDINGS))('is removed with its backlog when its last member %s', async (ending) => {
    const { nodes, office, authenticator, port } = await withBacklog(['member']);
    expect(gauge(nodes)).toBe(1);
    await ENDINGS[ending](port, authenticator);
    await expect.poll(() => gauge(nodes)).toBe(0);
    const newcomer = await Peer.connect(port, 'newcomer');
    await newcomer.subscribe('$share/g/a');
    await office.publish('a', 'new');
    expect(await newcomer.take(1)).toEqual(['new']);
  });

  test('keeps its backlog while another member is offline', async () => {
    const { port } = await withBacklog(['member', 'other']);
    await ENDINGS['makes a clean start'](port);
    const newcomer = await Peer.connect(port, 'newcomer');
    newcomer.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: '$share/g/a', qos: 1 }] });
    expect(await newcomer.take(1)).toEqual(['old']);
  });
});

test('a session whose subscriptions exceed one batch is stored, resumed and removed', async () => {
  const [{ port, broker }] = await startOne();
  const subscriptions = Array.from({ length: 2000 }, (_, at) => ({ topic: `${at}/${'x'.repeat(600)}`, qos: 1 }));
  const first = await Peer.connect(port, 'gateway', KEPT);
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
  const client = await Peer.connect(port, 'c'.repeat(65_535), KEPT);
  const subscriptions = Array.from({ length: 257 }, (_, at) => ({ topic: `a/${at}`, qos: 1 }));
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions });
  expect((await client.next()).granted.slice(255)).toEqual([1, 0x97]);
});

import { Access } from '@robustmq/broker-common/internal/access';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';

const PERSISTENT = { clean: false, properties: { sessionExpiryInterval: 600 } };
const RIGHTS = { old: 'pay/#', rotated: 'pay/#', partial: 'pay/eu/#', disjoint: 'shop/#' };
const WILL = { topic: 'pay/status', payload: 'will', qos: 1 };

const connect = ({ port }, username, options = {}, id = 'billing') =>
  Peer.connect(port, id, { username, password: 'pencil', ...options });

async function startNodes(count) {
  const rule = { effect: 'allow', host: '*', operation: 'all', resource: 'mqtt-topic' };
  const rules = Object.entries({ ...RIGHTS, anonymous: 'pay/#' }).map(([user, name]) => ({ ...rule, user, name }));
  const settings = { anonymous: 'none', external: 'none', rules };
  const access = new Access({ clock: systemClock, random: systemRandom, logger: silentLogger, settings });
  await access.open(new MemoryMeta());
  for (const user of [...Object.keys(RIGHTS), 'nobody'])
    await access.setUser(user, { password: 'pencil', role: 'none' });
  const cluster = new Cluster();
  onTestFinished(() => cluster.close().then(() => access.close()));
  const options = { authenticator: access, authorize: access.authorize.bind(access), isAlone: count === 1 };
  const nodes = [];
  for (let id = 1; id <= count; id++) nodes.push(await cluster.start(id, options));
  return nodes;
}

async function expectRefused(nodes, users = ['nobody', 'disjoint', 'partial']) {
  for (const node of nodes)
    for (const user of users)
      for (const session of [PERSISTENT, {}]) {
        const peer = await connect(node, user, session);
        // a cluster sends the CONNACK of a clean session before it knows who holds the client id
        expect(peer.connack.reasonCode || (await peer.next()).reasonCode, user).toBe(0x87);
      }
}

describe.each([1, 3])('on %i nodes, a user whose rights do not cover a session', (count) => {
  test.each(['pay/new', '#', '+/new', '$share/g/pay/#'])('cannot delete the backlog of %s', async (filter) => {
    const nodes = await startNodes(count);
    const owner = await connect(nodes[0], 'old', PERSISTENT);
    await owner.subscribe(filter);
    await owner.leave();
    await (await connect(nodes[0], 'old', {}, 'writer')).publish('pay/new', 'kept');
    await expectRefused(nodes);
    expect(await (await connect(nodes[0], 'old', PERSISTENT)).take(1)).toEqual(['kept']);
    expect((await connect(nodes.at(-1), 'rotated', PERSISTENT)).connack.reasonCode).toBe(0);
  });

  test.each([PERSISTENT, {}])('cannot close its connection or trigger its will: %j', async (session) => {
    const nodes = await startNodes(count);
    const watcher = await connect(nodes[0], 'old', {}, 'watcher');
    await watcher.subscribe('pay/status');
    const owner = await connect(nodes[0], 'old', { ...session, will: WILL });
    await expectRefused(nodes);
    await owner.publish('pay/status', 'alive');
    await (await connect(nodes.at(-1), 'rotated', session)).publish('pay/status', 'rotated');
    expect(await watcher.take(3)).toEqual(['alive', 'will', 'rotated']);
  });

  test("cannot delete an anonymous client's backlog", async () => {
    const nodes = await startNodes(count);
    const owner = await Peer.connect(nodes[0].port, 'billing', PERSISTENT);
    await owner.subscribe('pay/#');
    await owner.leave();
    await (await connect(nodes[0], 'old', {}, 'writer')).publish('pay/new', 'kept');
    await expectRefused(nodes, ['nobody', 'disjoint']);
    expect(await (await connect(nodes[0], 'old', PERSISTENT)).take(1)).toEqual(['kept']);
  });

  test("cannot reserve the client id that is another user's name", async () => {
    const nodes = await startNodes(count);
    await (await connect(nodes[0], 'disjoint', PERSISTENT, 'old')).subscribe('shop/#');
    const { connack } = await connect(nodes.at(-1), 'old', PERSISTENT, 'old');
    expect(connack).toMatchObject({ reasonCode: 0, sessionPresent: false });
    expect((await connect(nodes[0], 'disjoint', PERSISTENT, 'old')).connack.reasonCode).toBe(0x87);
    await connect(nodes[0], 'old', PERSISTENT, 'nobody');
    expect((await connect(nodes[0], 'nobody', PERSISTENT, 'nobody')).connack.reasonCode).toBe(0x87);
  });

  test('cannot displace a publisher, and cannot reserve a client id without rights', async () => {
    const nodes = await startNodes(count);
    await (await connect(nodes[0], 'nobody', PERSISTENT)).subscribe('#');
    expect((await connect(nodes[0], 'old', PERSISTENT)).connack.reasonCode).toBe(0);
    await expectRefused(nodes, ['nobody', 'disjoint']);
  });
});

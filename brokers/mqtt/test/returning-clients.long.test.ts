/** Failures found by the differential tests, reduced to a few steps. */
import { afterEach, describe, expect, test } from 'vitest';
import { closeWorlds, World } from '../../common/test/state/world.ts';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';
import { startOn } from './start-broker.ts';

const running = [];

afterEach(async () => {
  await Promise.all(running.splice(0).map(({ kill }) => kill()));
  await closeWorlds();
});

const PERSISTENT_SESSION = { clean: false, properties: { sessionExpiryInterval: 600 } };
const WILL = { topic: 'state', payload: 'offline', qos: 1 };

async function startNode() {
  const { storage } = (await new World().host()).node;
  return startOn(storage);
}

async function restart({ broker, storage }) {
  await broker.close();
  return startOn(storage);
}

test('a resumed session whose expiry interval is 0 ends when it is taken over', async () => {
  const { port } = await startNode();
  await (await Peer.connect(port, 'device', PERSISTENT_SESSION)).leave();
  expect((await Peer.connect(port, 'device', { clean: false })).connack.sessionPresent).toBe(true);
  expect((await Peer.connect(port, 'device', PERSISTENT_SESSION)).connack.sessionPresent).toBe(false);
});

test('a subscription with No Local does not get the will of its own client', async () => {
  const { port } = await startNode();
  const first = await Peer.connect(port, 'device', { ...PERSISTENT_SESSION, will: WILL });
  await first.subscribe('state', { qos: 1, nl: true });
  const second = await Peer.connect(port, 'device', PERSISTENT_SESSION);
  await (await Peer.connect(port, 'office')).publish('state', 'next');
  expect(await second.take(1)).toEqual(['next']);
});

test.each([
  [1, 'new'],
  [2, 'new'],
  [1, ''],
])('a retained message in flight with QoS %i is sent again after %j has replaced it', async (qos, payload) => {
  const { port } = await startNode();
  const publisher = await Peer.connect(port, 'office');
  await publisher.publish('config', 'old', { qos, retain: true });
  const first = await Peer.connect(port, 'device', PERSISTENT_SESSION);
  await first.subscribe('config', { qos });
  const { messageId } = await first.next();
  await first.leave();
  await publisher.publish('config', payload, { qos, retain: true });
  const second = await Peer.connect(port, 'device', PERSISTENT_SESSION);
  expect(await second.next()).toMatchObject({ messageId, dup: true, retain: true, payload: Buffer.from('old') });
  expect(await second.take(1)).toEqual([payload]);
});

describe('after a restart, a shared group', () => {
  test("delivers an offline member's backlog once, even if a new member joined before it reconnected", async () => {
    const before = await startNode();
    const member = await Peer.connect(before.port, 'member', PERSISTENT_SESSION);
    await member.subscribe('$share/g/jobs');
    await member.leave();
    await (await Peer.connect(before.port, 'office')).publish('jobs', 'old');
    const { port } = await restart(before);
    const publisher = await Peer.connect(port, 'office');
    const newcomer = await Peer.connect(port, 'newcomer', PERSISTENT_SESSION);
    await newcomer.subscribe('$share/g/jobs');
    await publisher.publish('jobs', 'new');
    expect(await newcomer.take(1)).toEqual(['new']);
    await newcomer.leave();
    const late = await Peer.connect(port, 'member', PERSISTENT_SESSION);
    expect(await late.take(1)).toEqual(['old']);
    await publisher.publish('jobs', 'last');
    expect(await late.take(1)).toEqual(['last']);
  });

  test('delivers what one member had not acknowledged, even if another member reconnects first', async () => {
    const before = await startNode();
    const [slow, quick] = await Promise.all(
      ['slow', 'quick'].map((id) => Peer.connect(before.port, id, PERSISTENT_SESSION)),
    );
    await slow.subscribe('$share/g/jobs');
    await (await Peer.connect(before.port, 'office')).publish('jobs', 'open');
    await slow.next();
    await quick.subscribe('$share/g/jobs');
    await quick.leave();
    const { port } = await restart(before);
    expect(await (await Peer.connect(port, 'quick', PERSISTENT_SESSION)).take(1)).toEqual(['open']);
  });
});

test('a clean session without a will publishes after the will of its previous connection on another node', async () => {
  const cluster = new Cluster();
  const [one, two] = [await cluster.start(1), await cluster.start(2)];
  running.push(one, two);
  const watcher = await Peer.connect(one.port, 'watcher');
  await watcher.subscribe('state');
  await Peer.connect(one.port, 'device', { will: WILL });
  await (await Peer.connect(two.port, 'device')).publish('state', 'online');
  expect(await watcher.take(2)).toEqual(['offline', 'online']);
});

import { StorageError } from '@robustmq/core';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { isSavedRow } from '../../../core/src/snapshot/meta-rows.ts';
import { GroupProgressStore } from '../src/fanout/group-progress.ts';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';

const FILTER = '$share/g/a';
const texts = (from, to) => Array.from({ length: to - from }, (_, at) => `${from + at}`);
let cluster: Cluster;

beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.close());

async function join({ port }, id, { qos = 2, ...properties } = {}) {
  const peer = await Peer.connect(port, id, {
    clean: false,
    properties: { sessionExpiryInterval: 600, ...properties },
  });
  if (!peer.connack.sessionPresent) await peer.subscribe(FILTER, { qos });
  return peer;
}

async function publish({ port }, payloads) {
  const writer = await Peer.connect(port, 'writer');
  for (const payload of payloads) await writer.publish('a', payload, { qos: 2 });
  await writer.leave();
}

/** All messages are in one shard, so a repeated one would come first. */
async function expectOnly(node, member, payloads) {
  await publish(node, payloads);
  expect(await member.take(payloads.length)).toEqual(payloads);
}

/** Returns once the broker has handled all acknowledgements. */
async function settle(member) {
  member.send({ cmd: 'pingreq' });
  for (let packet = await member.next(); packet.cmd !== 'pingresp'; packet = await member.next()) {
    expect(packet.cmd).toBe('pubrel');
    member.send({ cmd: 'pubcomp', messageId: packet.messageId });
  }
}

describe('after a clean restart of a single node, a shared subscription', () => {
  const start = () => cluster.start(1, { isAlone: true });
  const restart = (node) => node.stop().then(start);

  test.each([1, 2])('delivers its backlog and nothing that was consumed, with QoS %i', async (qos) => {
    let node = await start();
    await (await join(node, 'early', { qos })).leave();
    const late = await join(node, 'late', { qos });
    await expectOnly(node, late, texts(0, 5));
    await late.leave();
    await publish(node, ['backlog']);
    node = await restart(await restart(node));
    expect(await (await join(node, 'early')).take(1)).toEqual(['backlog']);
  });

  test('repeats no QoS 2 message while Meta cannot say what was consumed', async () => {
    let node = await start();
    await (await join(node, 'early')).leave();
    for (const payloads of [texts(0, 5), ['5']]) {
      // the claims of the first messages are dropped once the stored progress covers them
      const late = await join(node, 'late');
      await expectOnly(node, late, payloads);
      await settle(late);
      await late.leave();
      node = await restart(node);
    }
    await publish(node, ['backlog']);
    const down = vi.spyOn(GroupProgressStore.prototype, 'read');
    onTestFinished(() => down.mockRestore());
    for (let read = 0; read < 2; read++) down.mockRejectedValueOnce(new StorageError('META_UNAVAILABLE', 'down'));
    expect(await (await join(node, 'early')).take(1)).toEqual(['backlog']);
  });

  test('repeats an unacknowledged message, but not the acknowledged ones after it', async () => {
    let node = await start();
    const member = await join(node, 'member', { qos: 1 });
    await publish(node, ['open']);
    await member.next();
    await expectOnly(node, member, texts(0, 3));
    await settle(member);
    node = await restart(node);
    await publish(node, ['new']);
    expect(await (await join(node, 'member')).take(2)).toEqual(['open', 'new']);
  });

  test.each([true, false])('keeps its backlog if a new member comes first (another restart: %s)', async (restarts) => {
    let node = await start();
    await (await join(node, 'early')).leave();
    await publish(node, ['backlog']);
    node = await restart(node);
    const visitor = await join(node, 'visitor', { sessionExpiryInterval: 0 });
    await expectOnly(node, visitor, texts(0, 3));
    await visitor.leave();
    if (restarts) node = await restart(node);
    await publish(node, ['new']);
    expect(await (await join(node, 'early')).take(2)).toEqual(['backlog', 'new']);
  });
});

test.each([true, false])(
  'after a kill, a member that was offline gets only what the others left unacknowledged (single node: %s)',
  async (isAlone) => {
    const node = await cluster.start(1, { isAlone });
    await (await join(node, 'early', { qos: 1 })).leave();
    const late = await join(node, 'late', { qos: 1 });
    await publish(node, ['open']);
    await late.next();
    await expectOnly(node, late, texts(0, 5));
    await expect
      .poll(async () => (await cluster.rows()).map(({ value }) => Buffer.from(value)).join())
      .toContain('[[1,6]]');
    // a restored snapshot uses the offsets after its cut again
    expect((await cluster.rows()).map(({ key }) => key).filter(isSavedRow)).toEqual(['brokers/mqtt/mappings/1']);
    await node.kill();
    const restarted = await cluster.start(1, { isAlone });
    await publish(restarted, ['new']);
    expect(await (await join(restarted, 'early')).take(2)).toEqual(['open', 'new']);
  },
);

test('a QoS 2 message whose member disconnects just before it is sent is delivered once', async () => {
  const node = await cluster.start(1, { isAlone: true });
  const member = await join(node, 'member', { receiveMaximum: 1 });
  await publish(node, texts(0, 3));
  await member.take(1);
  member.end({ cmd: 'pubcomp', messageId: (await member.next()).messageId }, { cmd: 'disconnect' });
  expect((await (await join(node, 'member')).atLeast(2)).sort()).toEqual(['1', '2']);
});

test("a group's QoS 2 message does not count as sent for the member's own subscription", async () => {
  const node = await cluster.start(1, { isAlone: true });
  const member = await join(node, 'member', { receiveMaximum: 1 });
  await member.subscribe('a', { qos: 2 });
  await publish(node, ['both']);
  await member.next();
  await member.leave();
  expect(await (await join(node, 'member')).atLeast(2)).toEqual(['both', 'both']);
});

// the group is served by node 3, or else by node 2
describe('in a rolling restart, a shared subscription', () => {
  async function startNodes() {
    const nodes = [];
    for (const id of [1, 2, 3]) nodes.push(await cluster.start(id));
    for (const { storage } of nodes) await expect.poll(() => storage.placement.nodes().length).toBe(3);
    return nodes;
  }

  test('repeats nothing for a member that stays connected, or for one that was offline', async () => {
    const [one, two, three] = await startNodes();
    await (await join(one, 'early')).leave();
    // most messages wait in this member's queue while the group moves
    const slow = await join(one, 'slow', { receiveMaximum: 1 });
    let count = 0;
    for (const step of [three.stop, () => cluster.start(3), two.stop, () => cluster.start(2)]) {
      const batch = texts(count, count + 6);
      count += 6;
      await publish(one, batch.slice(0, 5));
      const first = await slow.take(1);
      await step();
      await publish(one, batch.slice(5));
      expect([...first, ...(await slow.take(5))]).toEqual(batch);
    }
    await settle(slow);
    await one.stop();
    const restarted = await cluster.start(1);
    await expectOnly(restarted, await join(restarted, 'early'), ['new']);
  });

  test('moves without connected members', async () => {
    const [one, , three] = await startNodes();
    await (await join(one, 'early')).leave();
    const late = await join(three, 'late');
    await expectOnly(one, late, texts(0, 3));
    await settle(late);
    await three.stop();
    const early = await join(one, 'early');
    await expectOnly(one, early, texts(3, 6));
    await early.leave();
    await expectOnly(one, await join(await cluster.start(3), 'late'), ['new']);
  });
});

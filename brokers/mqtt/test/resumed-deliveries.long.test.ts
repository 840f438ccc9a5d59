import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { LiveFeed } from '../src/fanout/live-feed.ts';
import { PersistentSession } from '../src/session/persistent-session.ts';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';

const SHARED = '$share/g/a';
const texts = (from, to) => Array.from({ length: to - from }, (_, at) => `${from + at}`);
let cluster: Cluster;

beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => {
  vi.restoreAllMocks();
  return cluster.close();
});

async function join({ port }, id, filter = SHARED, properties = {}) {
  const peer = await Peer.connect(port, id, {
    clean: false,
    properties: { sessionExpiryInterval: 600, ...properties },
  });
  if (!peer.connack.sessionPresent) await peer.subscribe(filter, { qos: 2 });
  return peer;
}

async function publish({ port }, payloads) {
  const writer = await Peer.connect(port, 'writer');
  for (const payload of payloads) await writer.publish('a', payload, { qos: 2 });
  await writer.leave();
}

/** Receives QoS 2 messages, and returns once the session has stored their completion. */
async function complete(peer, count) {
  const payloads = [];
  for (let released = 0; released < count;) {
    const { cmd, messageId, payload } = await peer.next(20_000);
    if (cmd === 'publish') payloads.push(`${payload}`);
    else released++;
    peer.send({ cmd: cmd === 'publish' ? 'pubrec' : 'pubcomp', messageId });
  }
  peer.send({ cmd: 'pubrel', messageId: 999 });
  while ((await peer.next()).cmd === 'publish');
  return payloads;
}

async function kill(node) {
  vi.spyOn(PersistentSession.prototype, 'leave').mockImplementation(() => {}); // a dead process stores nothing
  await node.kill();
  vi.restoreAllMocks();
}

describe.each([true, false])('after a kill (single node: %s), QoS 2', (isAlone) => {
  const start = () => cluster.start(1, { isAlone });
  const restart = (node) => kill(node).then(start);

  test.each([3, 6])('repeats none of %i retained messages that were delivered', async (count) => {
    let node = await start();
    const writer = await Peer.connect(node.port, 'writer');
    for (const text of texts(0, 6)) await writer.publish(`a/${text}`, text, { qos: 2, retain: true });
    const before = await complete(await join(node, 'reader', 'a/#', { receiveMaximum: 1 }), count);
    node = await restart(node);
    await publish(node, ['6']);
    expect([...before, ...(await (await join(node, 'reader')).take(7 - count))]).toEqual(texts(0, 7));
  });

  test.each(['early', 'late'])('repeats no message of a group when its %s member returns', async (id) => {
    let node = await start();
    await (await join(node, 'early')).leave();
    const late = await join(node, 'late');
    await publish(node, texts(0, 5));
    await complete(late, 5);
    node = await restart(node);
    await publish(node, ['new']);
    expect(await (await join(node, id)).take(1)).toEqual(['new']);
  });

  test.each(
    [0, 1, 2, 3].flatMap((step) => [
      [step, 'early', 'late'],
      [step, 'late', 'early'],
    ]),
  )("delivers a group's message once that was at step %i, when the %s member returns first", async (step, ...order) => {
    let node = await start();
    await (await join(node, 'early')).leave();
    await join(node, 'late');
    const { remember } = PersistentSession.prototype;
    let steps = 0;
    vi.spyOn(PersistentSession.prototype, 'remember').mockImplementation(function (change, then) {
      if (steps++ < step) remember.call(this, change, () => steps++ < step && then());
    });
    await publish(node, ['once']);
    await expect.poll(() => steps, { timeout: 3000 }).toBeGreaterThan(step);
    node = await restart(node);
    const got = [];
    for (const id of order) {
      const member = await join(node, id);
      await publish(node, [id]);
      while (!got.includes(id)) got.push(...(await member.take(1)));
      await member.leave();
    }
    expect(got.sort()).toEqual(['early', 'late', 'once']);
  });
});

test.each([0, 600])('a member with session expiry %i gets no QoS 2 message again in a failover', async (expiry) => {
  const nodes = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
  for (const { storage } of nodes) await expect.poll(() => storage.placement.nodes().length).toBe(3);
  const member = await join(nodes[0], 'member', SHARED, { sessionExpiryInterval: expiry });
  await publish(nodes[0], texts(0, 20));
  expect(await complete(member, 20)).toEqual(texts(0, 20));
  await kill(nodes[2]); // it serves the group
  await publish(nodes[0], ['new']);
  expect(await complete(member, 1)).toEqual(['new']);
});

test.each(['a', SHARED])('a resumed subscription to %s gets QoS 0 messages from the CONNACK on', async (filter) => {
  let node = await cluster.start(1, { isAlone: true });
  await (await join(node, 'reader', filter)).leave();
  await node.stop();
  node = await cluster.start(1, { isAlone: true });
  const writer = await Peer.connect(node.port, 'writer');
  const { resume } = LiveFeed.prototype;
  const other = await Peer.connect(node.port, 'other');
  vi.spyOn(LiveFeed.prototype, 'resume').mockImplementationOnce(async function (...args) {
    for (const text of texts(0, 10)) await other.publish('b', text); // slower than the writer
    await resume.apply(this, args);
  });
  const reader = await join(node, 'reader');
  await writer.publish('a', 'first', { qos: 0 });
  await writer.publish('a', 'second');
  expect(await reader.take(1)).toEqual(['first']);
});

import { fakeAuthenticator } from '@robustmq/core/internal/testing';
import mqtt from 'mqtt';
import { afterEach, describe, expect, test } from 'vitest';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';
import { expectWillsInOrder, SESSION_VARIANTS } from './quick-reconnects.ts';

const PERSISTENT_SESSION = { clean: false, properties: { sessionExpiryInterval: 600 } };
let cluster = new Cluster();

afterEach(async () => {
  await cluster.close();
  cluster = new Cluster();
});

async function startNodes(count, options = {}) {
  const nodes = [];
  for (let id = 1; id <= count; id++) nodes.push(await cluster.start(id, options));
  return nodes;
}

describe('a client of a cluster', () => {
  test('resumes its session on any node with the messages it missed, and has only one connection in the cluster', async () => {
    const nodes = await startNodes(2);
    for (const owner of nodes) {
      const id = `client${owner.id}`;
      await cluster.own(id, owner);
      const [here, there] = nodes;
      const first = await Peer.connect(here.port, id, PERSISTENT_SESSION);
      expect(first.connack.sessionPresent).toBe(false);
      await first.subscribe(`${id}/#`, { qos: 2 });
      const second = await Peer.connect(there.port, id, PERSISTENT_SESSION);
      expect(second.connack.sessionPresent).toBe(true);
      expect(await first.next()).toMatchObject({ cmd: 'disconnect', reasonCode: 0x8e });
      await second.leave();
      const other = await Peer.connect(there.port, 'other');
      for (const text of ['0', '1']) await other.publish(`${id}/a`, text);
      const third = await Peer.connect(here.port, id, PERSISTENT_SESSION);
      expect(third.connack.sessionPresent).toBe(true);
      expect(await third.take(2)).toEqual(['0', '1']);
      const clean = await Peer.connect(there.port, id);
      expect(clean.connack.sessionPresent).toBe(false);
      expect(await third.next()).toMatchObject({ cmd: 'disconnect', reasonCode: 0x8e });
      const last = await Peer.connect(here.port, id);
      expect(await clean.next()).toMatchObject({ cmd: 'disconnect', reasonCode: 0x8e });
      await last.leave();
    }
  });

  test('resumes a session only as the same user, even after the node that held it was killed', async () => {
    const authenticator = fakeAuthenticator({
      login: async ({ user }) => ({ name: user, tenant: 'default' }),
      onChange: () => {},
    });
    const [one, two, three] = await startNodes(3, { authenticator });
    const returning = { same: { username: 'alice' }, other: { username: 'bob' }, anonymous: {} };
    for (const id of Object.keys(returning)) {
      await cluster.own(id, three);
      const first = await Peer.connect(one.port, id, { ...PERSISTENT_SESSION, username: 'alice' });
      await first.subscribe('a', { qos: 1 });
      await first.leave();
    }
    await three.kill();
    const present = {};
    for (const [id, login] of Object.entries(returning)) {
      await cluster.own(id, one);
      const { connack } = await Peer.connect(two.port, id, { ...PERSISTENT_SESSION, ...login });
      expect(connack.reasonCode).toBe(0);
      present[id] = connack.sessionPresent;
    }
    expect(present).toEqual({ same: true, other: false, anonymous: false });
  });

  test('stays connected when the node with its session is killed: QoS 2 continues, and each message arrives once', async () => {
    const [one, two, three] = await startNodes(3);
    for (const id of ['writer', 'reader']) await cluster.own(id, three);
    const options = { protocolVersion: 5, clean: false, properties: PERSISTENT_SESSION.properties, reconnectPeriod: 0 };
    const reader = await mqtt.connectAsync(one.url, { ...options, clientId: 'reader' });
    const writer = await mqtt.connectAsync(two.url, { ...options, clientId: 'writer' });
    const seen = [];
    const closed = [];
    for (const client of [reader, writer]) client.on('close', () => closed.push(client.options.clientId));
    reader.on('message', (_topic, payload) => seen.push(Number(payload)));
    await reader.subscribeAsync('a', { qos: 2 });
    const sent = Array.from({ length: 100 }, (_, at) => at);
    const killed = [];
    for (const at of sent) {
      if (at === 30) killed.push(three.kill());
      const published = writer.publishAsync('a', `${at}`, { qos: 2 });
      if (at % 10 === 0) await published;
    }
    await Promise.all(killed);
    await expect.poll(() => seen.length, { timeout: 20_000 }).toBe(sent.length);
    expect(seen).toEqual(sent);
    expect(closed).toEqual([]);
    for (const client of [reader, writer]) await client.endAsync();
  });

  test('whose node is killed has its will published, and reconnects to another node', async () => {
    const [one, two] = await startNodes(2);
    const watcher = await Peer.connect(one.port, 'watcher');
    await watcher.subscribe('will');
    const will = { topic: 'will', qos: 1, retain: false };
    await Peer.connect(two.port, 'clean', { will: { ...will, payload: 'clean' } });
    const kept = await Peer.connect(two.port, 'kept', PERSISTENT_SESSION);
    await kept.subscribe('a');
    // the CONNACK does not wait for the will to be stored
    await expect.poll(() => cluster.stored('clean', one), { timeout: 20_000 }).toContain('"will"');
    await two.kill();
    expect((await Peer.connect(one.port, 'kept', PERSISTENT_SESSION)).connack.sessionPresent).toBe(true);
    // the clean start ends its previous session
    await Peer.connect(one.port, 'clean', { ...PERSISTENT_SESSION, clean: true });
    expect(await watcher.next()).toMatchObject({ cmd: 'publish', payload: Buffer.from('clean') });
  });

  test.each(SESSION_VARIANTS)(
    'with %s that reconnects at once to another node has its will published once, before its new messages',
    async (_, session) => {
      const ports = (await startNodes(3)).map(({ port }) => port);
      await expectWillsInOrder(ports, session);
    },
  );

  test('gets retained messages, whichever node received them and whichever stores them, even after it is killed', async () => {
    const nodes = await startNodes(3);
    const [one, two, three] = nodes;
    const writers = await Promise.all(nodes.map(({ port }) => Peer.connect(port, `writer${port}`)));
    const readers = async () => {
      const clients = await Promise.all(nodes.map(({ port }) => Peer.connect(port, `reader${port}`)));
      for (const client of clients) await client.subscribe('a/+');
      return clients;
    };
    await writers[0].publish('a/b', 'old', { retain: true });
    const { id } = one.storage.topic('mqtt');
    for (const [at, owner] of [one, two, three].entries()) {
      await cluster.own(`${id}/0`, owner, '__retained');
      await writers[(at + 1) % 3].publish('a/b', `${at}`, { retain: true });
      for (const reader of await readers()) expect(await reader.take(1)).toEqual([`${at}`]);
    }
    await nodes.pop().kill();
    for (const reader of await readers()) expect(await reader.take(1)).toEqual(['2']);
    await writers[1].publish('a/b', '', { retain: true });
    for (const reader of await readers()) expect(await reader.payloads()).toEqual([]);
  });

  test('shares a subscription with members on other nodes, even when its node or the node serving the group is killed', async () => {
    const [one, two, three] = await startNodes(3);
    // this group is served by node 3, and then by node 2
    const connect = (url) => mqtt.connectAsync(url, { reconnectPeriod: 0 });
    const seen = [new Set(), new Set()];
    const members = await Promise.all([one, two].map(({ url }) => connect(url)));
    for (const [at, member] of members.entries()) {
      member.on('message', (_topic, payload) => seen[at].add(`${payload}`));
      await member.subscribeAsync('$share/g/a', { qos: 1 });
    }
    const writer = await connect(one.url);
    const expectDelivery = async (from) => {
      const texts = Array.from({ length: 10 }, (_, at) => `${from + at}`);
      for (const text of texts) await writer.publishAsync('a', text, { qos: 1 });
      const missing = () => texts.filter((text) => !seen.some((each) => each.has(text)));
      await expect.poll(missing, { timeout: 20_000 }).toEqual([]);
    };
    await expectDelivery(10);
    expect(seen.map(({ size }) => size > 0)).toEqual([true, true]);
    // Some duplicates are allowed, because the group may have moved to another node meanwhile.
    expect(seen[0].size + seen[1].size).toBeLessThan(20);
    await three.kill();
    await expectDelivery(20);
    await two.kill();
    await expectDelivery(30);
    for (const client of [...members, writer]) await client.endAsync(true);
  });
});

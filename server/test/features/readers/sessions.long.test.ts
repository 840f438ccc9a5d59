/** Persistent MQTT sessions and retention, on a node with default settings. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decodeRecords, encodeBatch, nodeFileSystem, silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Peer } from '../../../../brokers/mqtt/test/peer.ts';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { DAY, leapingClock } from '../../support/leaping-clock.ts';
import { command, configIn, portOf, urlOf } from '../../support/node-fixture.ts';
import { queueClient } from '../../support/queue-client.ts';

const SESSION = { clean: false, keepalive: 0, properties: { sessionExpiryInterval: 30 * 86_400 } };
const eventually = (query) => expect.poll(query, { timeout: 30_000 });

async function start(sets = []) {
  const folder = await mkdtemp(join(tmpdir(), 'robust-readers-'));
  const clock = leapingClock();
  const all = ['storage.maintenanceIntervalMs=50ms', ...sets];
  const config = await configIn(folder, all);
  const site = {
    clock,
    node: await startNode(config, { logger: silentLogger, clock }),
    connect: (id, options = SESSION) => Peer.connect(portOf(site.node, 'mqtt'), id, options),
    async sleeper(id, filter, ...options) {
      const device = await site.connect(id);
      await device.subscribe(filter, ...options);
      await device.leave();
    },
    async publish(name, payloads, options) {
      const sender = await site.connect('sender', {});
      for (const payload of payloads) await sender.publish(name, payload, options);
      await sender.leave();
    },
    /** What the catch-all topic still has. */
    async stored() {
      const { storage } = site.node;
      const shards = storage.shards(storage.topic('mqtt'));
      const read = await Promise.all(shards.map((shard) => readAll(shard).catch(() => ['0:moving'])));
      const values = read.flat().map((record) => record.replace(/^\d+:/, ''));
      // a will is followed by the marker of its transaction
      return values.filter((value) => !value.startsWith('\0')).sort();
    },
    async restartAfter(ms, more = []) {
      await site.node.stop();
      clock.leap(ms);
      site.node = await startNode(await configIn(folder, [...all, ...more]), { logger: silentLogger, clock });
      await command(['clock', 'accept'], { node: site.node });
    },
    async metric(name) {
      const text = await (await fetch(`${urlOf(site.node)}/metrics`, { headers: { connection: 'close' } })).text();
      return Number(
        text
          .split('\n')
          .find((line) => line.startsWith(`${name} `))
          ?.split(' ')
          .at(-1),
      );
    },
  };
  onTestFinished(() => site.node.stop().then(() => rm(folder, { recursive: true })));
  return site;
}

describe('under the built-in retention', { timeout: 120_000 }, () => {
  test('a session keeps its messages for weeks after a mapping has taken their name', async () => {
    const site = await start();
    await site.sleeper('pump', 'commands/pump');
    await site.publish('commands/pump', ['a', 'b']);
    await site.publish('readings/other', Array(20).fill('x'.repeat(100)));
    const mapped = ['brokers.mqtt.mappings=[{match: "commands/#", topic: commands}]'];
    await site.restartAfter(9 * DAY, mapped);
    await eventually(site.stored).toEqual(['a', 'b']);
    await site.publish('commands/pump', ['c']);
    await site.restartAfter(9 * DAY, mapped);
    const returned = await site.connect('pump');
    expect(await returned.atLeast(3)).toEqual(['a', 'b', 'c']);
    await returned.leave();
    await eventually(site.stored).toEqual([]);
  });

  test.each([
    ['MQTT 3', { version: 4, clean: false }, 1],
    ['MQTT 5', SESSION, 2],
  ])(
    'an %s session gets its messages after a node was off for nine days, and keeps no others',
    async (_, login, qos) => {
      const site = await start();
      const device = await site.connect('pump', login);
      await device.subscribe('commands/pump', { qos });
      await device.leave();
      for (const command of ['a', 'b', 'c']) {
        await site.publish('commands/pump', [command], { qos });
        await site.publish('readings/other', Array(20).fill('x'.repeat(100)), { qos });
      }
      await site.restartAfter(9 * DAY);
      await eventually(site.stored).toEqual(['a', 'b', 'c']);
      await site.restartAfter(9 * DAY);
      const returned = await site.connect('pump', login);
      expect([returned.connack.sessionPresent, await returned.atLeast(3)]).toEqual([true, ['a', 'b', 'c']]);
      await returned.leave();
      await eventually(site.stored).toEqual([]);
    },
  );

  test.each([
    ['MQTT 3', { version: 4, clean: false }],
    ['MQTT 5', { clean: false, properties: { sessionExpiryInterval: 500 * 86_400 } }],
  ])('an %s session lasts as long as its client asked', async (_, login) => {
    const site = await start();
    const device = await site.connect('pump', login);
    expect(device.connack.properties?.sessionExpiryInterval).toBeUndefined();
    await device.subscribe('commands');
    await device.subscribe('$share/workers/jobs');
    await device.leave();
    await site.publish('commands', ['command']);
    await site.publish('jobs', ['job']);
    await site.publish('other', ['x'.repeat(1000)]);
    site.clock.leap(400 * DAY);
    await site.restartAfter(0);
    await eventually(site.stored).toEqual(['command', 'job']);
    const returned = await site.connect('pump', login);
    expect(returned.connack.sessionPresent).toBe(true);
    expect((await returned.atLeast(2)).sort()).toEqual(['command', 'job']);
  });

  test('only what a session would be sent stays, and only until the session expires', async () => {
    const site = await start();
    await site.publish('a/before', ['before']);
    await site.sleeper('any', 'a/#');
    await site.sleeper('at-most-once', 'b', { qos: 0 });
    await site.sleeper('choosy', 'c', { qos: 1 }, { userProperties: { 'robust.filter': 'kind=alarm' } });
    const loop = await site.connect('loop');
    await loop.subscribe('d', { qos: 1, nl: true });
    await site.publish('a/1', ['owed']);
    await site.publish('a/2', ['qos 0'], { qos: 0 });
    await site.publish('a/3', ['expired'], { properties: { messageExpiryInterval: 60 } });
    await site.publish('b', ['for qos 0']);
    await site.publish('c', ['alarm'], { properties: { userProperties: { kind: 'alarm' } } });
    await site.publish('c', ['x'.repeat(2000)], { properties: { userProperties: { kind: 'other' } } });
    await loop.publish('d', 'own');
    site.clock.leap(9 * DAY);
    await eventually(site.stored).toEqual(['alarm', 'owed']);
    site.clock.leap(22 * DAY);
    await eventually(site.stored).toEqual([]);
  });

  test('a queue counts the records that are left, and not the offsets between them', async () => {
    const site = await start(['access.anonymous=admin']);
    const { api, cli } = queueClient(() => urlOf(site.node));
    await site.sleeper('pump', 'commands');
    await site.publish('commands', ['first']);
    const { storage } = site.node;
    const shards = storage.shards(storage.topic('mqtt'));
    const ends = await Promise.all(shards.map((shard) => shard.offsets()));
    const shard = shards[ends.findIndex(({ committed }) => committed > 0)];
    const [owed] = decodeRecords((await shard.read(0, { maxBytes: 1000 })).chunks[0]);
    const others = Array(5000).fill({ ...owed, key: Buffer.from('other'), headers: [] });
    // more offsets than a count examines, and holes within batches as well as between them
    for (let at = 0; at < 24; at++) await shard.append([encodeBatch(at % 6 === 5 ? [owed, ...others] : others)]);
    site.clock.leap(9 * DAY);
    // decoding 120,000 records again and again would leave the node in this process no time for its work
    await eventually(async () => (await shard.read(0, { maxBytes: 100_000 })).bytes).toBeLessThan(10_000);
    await eventually(async () => (await site.stored()).length).toBe(5);
    await cli('queue reset work --topic mqtt --to earliest');
    expect((await api('GET', 'queues/work')).positions[shard.index].backlog).toBe(5);
    await eventually(async () => (await api('GET', 'backlogs')).queues[0]?.ready).toBe(5);
    expect(await api('POST', 'backlogs/purge', { kind: 'share', name: 'work' })).toMatchObject({ purged: 5 });
  });

  test('a message that was sent and not acknowledged stays', async () => {
    const site = await start();
    const device = await site.connect('pump');
    await device.subscribe('commands');
    await site.publish('commands', ['sent']);
    await site.publish('other', ['x'.repeat(1000)]);
    await device.next();
    await device.leave();
    site.clock.leap(9 * DAY);
    await eventually(site.stored).toEqual(['sent']);
    expect(await (await site.connect('pump')).atLeast(1)).toEqual(['sent']);
  });

  test('a longer retention says that it deletes at once what has waited for a session', async () => {
    const site = await start();
    await site.sleeper('pump', 'commands');
    await site.publish('commands', ['a']);
    await site.publish('other', ['x'.repeat(1000)]);
    site.clock.leap(9 * DAY);
    await eventually(site.stored).toEqual(['a']);
    const alter = async (days) => (await command(['topic', 'alter', 'mqtt', '--retention', days], site)).error;
    expect(await alter('8d')).toMatch(/MQTT session.*This deletes up to \d+ records? \([^)]*\)\./s);
    expect(await alter('10d')).toContain('No stored record goes now');
  });

  test('a node without the MQTT broker keeps what sessions are owed, until they expire', async () => {
    const site = await start();
    const off = ['brokers.mqtt.enabled=false'];
    await site.sleeper('pump', 'commands');
    await site.sleeper('lost', 'commands');
    await site.publish('commands', ['a', 'b']);
    await site.restartAfter(9 * DAY, off);
    await site.stored();
    await eventually(() => site.metric('robust_reader_held_bytes')).toBeGreaterThan(0);
    await site.restartAfter(0);
    const device = await site.connect('pump');
    expect(await device.atLeast(2)).toEqual(['a', 'b']);
    await device.leave();
    await site.restartAfter(22 * DAY, off);
    await eventually(site.stored).toEqual([]);
  });

  test('a shared subscription keeps what no member has had', async () => {
    const site = await start();
    await site.sleeper('away', '$share/workers/jobs');
    const worker = await site.connect('worker');
    await worker.subscribe('$share/workers/jobs');
    await site.publish('jobs', ['x'.repeat(1000)]);
    await worker.take(1);
    await worker.leave();
    await site.publish('jobs', ['waiting']);
    site.clock.leap(9 * DAY);
    await eventually(site.stored).toEqual(['waiting']);
    expect(await (await site.connect('away')).atLeast(1)).toEqual(['waiting']);
  });

  test('status and topic describe name a session that holds much, until it is deleted', async () => {
    const site = await start();
    const freeBytes = vi.spyOn(nodeFileSystem, 'freeBytes');
    onTestFinished(() => freeBytes.mockRestore());
    await site.sleeper('logger', 'camera');
    await site.sleeper('small', 'door');
    await site.publish('door', ['open']);
    await site.publish('camera', Array(50).fill('x'.repeat(1_000_000)));
    site.clock.leap(9 * DAY);
    await eventually(() => site.metric('robust_reader_held_bytes')).toBeGreaterThan(50_000_000);
    const status = async () => (await command(['status'], { node: site.node })).out;
    expect(await status()).not.toContain('READER_HOLDS_MUCH');
    freeBytes.mockResolvedValue(190_000_000);
    await eventually(status).toMatch(/READER_HOLDS_MUCH.*mqtt.*MiB.*MQTT session "logger"/);
    expect(await status()).not.toContain('"small"');
    expect((await command(['topic', 'describe', 'mqtt'], { node: site.node })).out).toContain('MQTT session "logger"');
    await command(['session', 'delete', 'logger'], { node: site.node });
    await eventually(status).not.toContain('READER_HOLDS_MUCH');
    await eventually(site.stored).toEqual(['open']);
  });
});

test('a written retention ends the sessions that lose a message, and no others', { timeout: 120_000 }, async () => {
  const site = await start(['defaults.retention=1d']);
  const will = { topic: 'wills', payload: 'gone', qos: 1, retain: false, properties: { willDelayInterval: 2_000_000 } };
  const device = await site.connect('owed', { ...SESSION, will });
  await device.subscribe('commands/owed');
  device.drop();
  await site.sleeper('idle', 'commands/idle');
  await site.publish('commands/owed', ['a', 'b']);
  await site.sleeper('later', 'commands/+');
  await eventually(async () => (await command(['client', 'ls'], { node: site.node })).out).not.toContain('owed');
  site.clock.leap(2 * DAY);
  await eventually(site.stored).toEqual(['gone']);
  const present = {};
  for (const id of ['owed', 'idle', 'later']) present[id] = (await site.connect(id)).connack.sessionPresent;
  expect(present).toEqual({ owed: false, idle: true, later: true });
  expect(await site.metric('robust_reader_lost_records_total{kind="session"}')).toBe(2);
  expect(await site.metric('robust_mqtt_sessions_overtaken_total')).toBe(1);
});

test.each([
  ['commands', 1],
  ['commands', 2],
  ['$share/workers/commands', 1],
])(
  'a written retention ends a connected session that is too slow for %s with QoS %i, and no others',
  { timeout: 120_000 },
  async (filter, qos) => {
    const site = await start(['defaults.retention=1d']);
    const slow = await site.connect('slow', { ...SESSION, properties: { ...SESSION.properties, receiveMaximum: 1 } });
    const [quick, idle] = [await site.connect('quick'), await site.connect('idle')];
    await slow.subscribe(filter, { qos });
    await quick.subscribe('commands');
    await idle.subscribe('other');
    await site.publish('commands', ['a', 'b', 'c'], { qos });
    expect(await slow.next()).toMatchObject({ cmd: 'publish' });
    await quick.take(3);
    // the answer follows the acknowledgements
    await quick.publish('unread', 'x');
    site.clock.leap(2 * DAY);
    await eventually(site.stored).toEqual([]);
    expect(await slow.next()).toMatchObject({ cmd: 'disconnect', reasonCode: 0x97 });
    expect((await site.connect('slow')).connack.sessionPresent).toBe(false);
    await site.publish('commands', ['d']);
    await site.publish('other', ['e']);
    expect([await quick.take(1), await idle.take(1)]).toEqual([['d'], ['e']]);
    expect(await site.metric('robust_reader_lost_records_total{kind="session"}')).toBe(3);
    expect(await site.metric('robust_mqtt_sessions_overtaken_total')).toBe(1);
  },
);

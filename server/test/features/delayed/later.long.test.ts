import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { CompressionTypes, Kafka, logLevel, Partitioners } from 'kafkajs';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { command, configIn, inFolder, portOf, urlOf, withNode } from '../../support/node-fixture.ts';

const POLL_OPTIONS = { timeout: 30_000, interval: 20 };
const ARCHIVE_ENGINE = join(import.meta.dirname, '../../../../core/test/archive/directory-engine.ts');

async function mqttClient(node, options = {}) {
  const url = `mqtt://127.0.0.1:${portOf(node, 'mqtt')}`;
  const client = await mqtt.connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0, ...options });
  onTestFinished(() => client.endAsync(true));
  const got = [];
  client.on('message', (_topic, _payload, packet) =>
    got.push({ ...packet, text: `${packet.payload}`, at: Date.now() }),
  );
  const send = (topic, text, more = {}) =>
    client.publishAsync(topic, text, { qos: 1, ...more }).then(
      () => 'taken',
      ({ code }) => code,
    );
  return { client, got, send };
}

async function kafkaSender(node, config = {}) {
  const brokers = [`127.0.0.1:${portOf(node, 'kafka')}`];
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 0 }, ...config });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  onTestFinished(() => producer.disconnect());
  return (headers, value = 'v', topic = 'later') =>
    producer.send({ topic, compression: CompressionTypes.GZIP, messages: [{ key: 'k', value, headers }] }).then(
      () => 'taken',
      (error) => (error.cause ?? error).code,
    );
}

async function http(node, method, path, body, user) {
  const answer = await fetch(`${urlOf(node)}/api/v1/${path}`, {
    method,
    headers: {
      ...(body && { 'content-type': 'application/json' }),
      ...(user && { authorization: `Basic ${btoa(`${user}:password-of-${user}`)}` }),
    },
    body: body && JSON.stringify(body),
  });
  const text = await answer.text();
  return { status: answer.status, text, ...(text.startsWith('{') && !text.includes('\n') && JSON.parse(text)) };
}

async function stored(node, topic) {
  const { text } = await http(node, 'GET', `topics/${topic}/records`);
  return text.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));
}

const properties = (userProperties) => ({ properties: { userProperties } });

test('delayed messages from each protocol reach MQTT subscribers unchanged and never early', () =>
  withNode({ sets: ['later.topic=later'] }, async (node) => {
    await command(['topic', 'create', 'orders'], { node });
    const { client, got, send } = await mqttClient(node);
    const persistent = await mqttClient(node, {
      clientId: 'kept',
      clean: false,
      properties: { sessionExpiryInterval: 60 },
    });
    const produce = await kafkaSender(node);
    await client.subscribeAsync(['orders', 'a/#'], { qos: 2, rap: true });
    const since = Date.now();
    const at = since + 1000;
    await send('$delayed/1/a/name', 'name', { retain: true, properties: { messageExpiryInterval: 1 } });
    await send('a/property', 'property', { qos: 0, ...properties({ 'robust.delay': '1s', trace: '7' }) });
    await persistent.send('a/twice', 'qos 2', { qos: 2, ...properties({ 'robust.at': new Date(at).toISOString() }) });
    expect(await produce({ 'robust.to': 'orders', 'robust.at': `${at}`, trace: '8' }, 'kafka')).toBe('taken');
    await command(['later', 'add', 'orders', 'admin', '--delay', '1s'], { node });
    const withWill = await mqttClient(node, {
      will: { topic: '$delayed/1/a/will', payload: 'will', qos: 1, retain: true },
    });
    withWill.client.stream.destroy();

    await expect.poll(() => got.length, POLL_OPTIONS).toBe(6);
    expect(Math.min(...got.map((one) => one.at))).toBeGreaterThanOrEqual(at);
    const byText = Object.fromEntries(got.map((one) => [one.text, one]));
    expect(byText).toMatchObject({
      name: { topic: 'a/name', qos: 1, retain: true, properties: { messageExpiryInterval: 1 } },
      property: { topic: 'a/property', qos: 0 },
      'qos 2': { topic: 'a/twice', qos: 2 },
      admin: { topic: 'orders' },
      will: { topic: 'a/will' },
    });
    expect({ ...byText.property.properties.userProperties }).toEqual({ trace: '7' });
    expect({ ...byText.kafka.properties.userProperties }).toEqual({ 'robust.key': 'k', trace: '8' });
    await persistent.client.subscribeAsync('a/will');
    await expect.poll(() => persistent.got, POLL_OPTIONS).toMatchObject([{ text: 'will', retain: true }]);
  }));

test('a node without delayed messages has no topic for them', () =>
  withNode({}, async (node) => {
    expect((await command(['later', 'ls'], { node })).out).toBe('No delayed messages are pending.\n');
    expect((await command(['later', 'cancel', 'orders', '3-0'], { node })).error).toContain('MESSAGE_UNKNOWN');
    expect(await (await kafkaSender(node))({ 'robust.to': 'orders', 'robust.delay': '1' })).toBe('taken');
    expect(node.storage.topic('__later')).toBeUndefined();
  }));

test('delayed messages can be listed and cancelled, and survive a restart, an engine change and archiving', () =>
  inFolder(async (folder) => {
    const sets = [
      `engines.cold={use: ${ARCHIVE_ENGINE}, path: ${join(folder, 'cold')}}`,
      'engines.second.use=local-file',
    ];
    const config = await configIn(folder, [...sets, 'storage.maintenanceIntervalMs=20']);
    let node = await startNode(config, { logger: silentLogger });
    try {
      const later = async (...words) => (await command(['later', ...words], { node })).out;
      const add = async (...words) => JSON.parse(await later('add', ...words, '--json')).id;
      const cron = await add('orders', 'tick', '--cron', '* * * * * *');
      const far = await add('orders', 'far', '--delay', '365d', '--key', 'order-7');
      await later('cancel', 'other', await add('other', 'never', '--delay', '1h'));
      await command(['later', 'add', 'other', '--delay', '2h'], { node, stdin: 'line\n'.repeat(1200) });
      expect(await later('ls', 'orders')).toMatch(
        new RegExp(`^${cron} .*\\* \\* \\*\n${far} .* orders +order-7 +3 +-$`, 'm'),
      );
      const ticks = async () => (await stored(node, 'orders')).length;
      await expect.poll(ticks, POLL_OPTIONS).toBeGreaterThan(0);

      await node.stop();
      node = await startNode(config, { logger: silentLogger });
      const settings = { engine: 'second', archive: { to: 'cold', after: 1, keepLocal: 0 }, segment: { ms: 1 } };
      expect((await http(node, 'PATCH', 'topics/orders', { settings })).status).toBe(200);
      const described = async () => (await command(['topic', 'describe', 'orders'], { node })).out;
      await expect.poll(described, POLL_OPTIONS).toMatch(/SEALED +cold/);
      await expect.poll(ticks, POLL_OPTIONS).toBeGreaterThan(await ticks());
      const seconds = (await stored(node, 'orders')).map(({ timestamp }) => Math.floor(timestamp / 1000));
      expect(seconds).toEqual([...new Set(seconds)]);
      expect(JSON.parse(await later('ls', '--cron', '--json'))).toMatchObject([
        { id: cron, record: { value: 'tick' } },
      ]);
      expect(await later('cancel', 'orders', cron)).toBe(`Cancelled ${cron}.\n`);
      expect(JSON.parse(await later('ls', '--limit', '2000', '--json'))).toHaveLength(1201);
    } finally {
      await node.stop();
    }
  }));

test('each protocol rejects invalid or excess delayed messages with its own error code', () =>
  withNode({ sets: ['later.topic=later', 'later.maxMessages=2'] }, async (node) => {
    const { send } = await mqttClient(node);
    const produce = await kafkaSender(node);
    const post = (body) => http(node, 'POST', 'topics/orders/later', { records: [{ value: 'v' }], ...body });
    for (const name of ['$delayed/soon/a', '$delayed/5', '$delayed/5/$SYS/a', '$delayed/1/$delayed/1/a'])
      expect(await send(name, 'v'), name).toBe(0x90);
    expect(await send('a', 'v', properties({ 'robust.cron': 'often' }))).toBe(0x83);
    expect(await send('$delayed/5/a', 'v', properties({ 'robust.delay': '5s' }))).toBe(0x83);
    for (const headers of [
      { 'robust.to': 'orders' },
      { 'robust.delay': '5s' },
      { 'robust.to': 'a/b', 'robust.at': '1' },
    ])
      expect(await produce(headers)).toBe(87);
    for (const to of ['later', '__later']) expect(await produce({ 'robust.to': to, 'robust.at': '1' })).toBe(17);
    expect(await post({ at: 'noon' })).toMatchObject({ status: 400, hint: expect.stringContaining('2030-01-31') });
    expect(await post({ delay: 1, records: [{ shard: 9 }] })).toMatchObject({ code: 'SHARD_UNKNOWN' });
    for (const id of ['x', '3-99', '99-0'])
      expect((await http(node, 'DELETE', `topics/orders/later/${id}`)).status).toBe(404);
    // direct writes to the delay topic would bypass the permission check on the target
    expect(await send('later', 'v', properties({ 'robust.text.robust.to': 'orders' }))).toBe('taken');
    expect(await node.storage.shard(node.storage.topic('later'), 0).offsets()).toMatchObject({ committed: 0 });
    expect(await http(node, 'POST', 'topics/later/records', { records: [{}] })).toMatchObject({
      code: 'TOPIC_INVALID',
    });

    expect((await post({ delay: '1h', records: [{}, {}] })).scheduled).toHaveLength(2);
    expect((await http(node, 'GET', 'later')).messages).toHaveLength(2);
    expect(await send('$delayed/5/a', 'v')).toBe(0x97);
    expect(await post({ delay: '1h' })).toMatchObject({ status: 503, code: 'BACKPRESSURE' });
    expect(await produce({ 'robust.to': 'orders', 'robust.delay': '1h' })).toBe(19);
  }));

test("a message must match its target's schema when it is accepted", () =>
  withNode({ sets: ['later.topic=later'] }, async (node, cwd) => {
    await writeFile(
      join(cwd, 'number.json'),
      '{"$schema": "http://json-schema.org/draft-07/schema#", "type": "number"}',
    );
    await command(['schema', 'add', 'number', 'number.json'], { node, cwd });
    await command(['topic', 'create', 'orders', '--value-schema', 'number'], { node });
    const { send } = await mqttClient(node);
    const produce = await kafkaSender(node);
    const tryAll = async (value) => [
      await send('$delayed/60/orders', value),
      await produce({ 'robust.to': 'orders', 'robust.delay': '1h' }, value),
      (await http(node, 'POST', 'topics/orders/later', { delay: '1h', records: [{ value }] })).status,
    ];
    expect(await tryAll('7')).toEqual(['taken', 'taken', 200]);
    expect(await tryAll('"seven"')).toEqual([0x99, 87, 422]);
  }));

test('a topic that already has records cannot become the delay topic', () =>
  inFolder(async (folder) => {
    const before = await startNode(await configIn(folder), { logger: silentLogger });
    await command(['pub', 'later', 'v', '--header', 'robust.to=orders', '--header', 'robust.at=1'], { node: before });
    await before.stop();
    const node = await startNode(await configIn(folder, ['later.topic=later']), { logger: silentLogger });
    const answer = await (await kafkaSender(node))({ 'robust.to': 'orders', 'robust.at': '1' });
    await node.stop();
    expect(answer).toBe(17);
  }));

test('permissions are checked on the target topic', () =>
  withNode({ sets: ['later.topic=later', 'access.anonymous=admin'] }, async (node) => {
    const run = async (line, stdin) => expect((await command(line.split(' '), { node, stdin })).error).toBe('');
    for (const topic of ['orders', 'secret']) await run(`topic create ${topic}`);
    await run('user add ann --role none --password-file -', 'password-of-ann');
    for (const topic of ['orders', 'later']) await run(`acl add allow ann write topic ${topic}`);
    const { send } = await mqttClient(node, { username: 'ann', password: 'password-of-ann' });
    const produce = await kafkaSender(node, {
      sasl: { mechanism: 'plain', username: 'ann', password: 'password-of-ann' },
    });
    const post = (topic, user) => http(node, 'POST', `topics/${topic}/later`, { delay: '1h', records: [{}] }, user);
    const tryAll = async (topic) => [
      await send(`$delayed/60/${topic}`, 'v'),
      await send(topic, 'v', properties({ 'robust.delay': '1h' })),
      await produce({ 'robust.to': topic, 'robust.delay': '1h' }),
      (await post(topic, 'ann')).status,
    ];
    expect(await tryAll('orders')).toEqual(['taken', 'taken', 'taken', 200]);
    expect(await tryAll('secret')).toEqual([0x87, 0x87, 29, 403]);
    expect((await http(node, 'GET', 'later', undefined, 'ann')).messages).toEqual([]);
    const cancel = async ({ scheduled }) =>
      (await http(node, 'DELETE', `topics/orders/later/${scheduled[0].id}`, undefined, 'ann')).status;
    expect([await cancel(await post('orders', 'ann')), await cancel(await post('orders'))]).toEqual([204, 403]);
    expect(await cancel(await post('secret'))).toBe(404);
  }));

test("a user's scheduled messages are held while the user lacks permission, even after a restart or a snapshot restore", () =>
  inFolder(async (folder) => {
    const sets = ['later.topic=later', `snapshots.dir=${join(folder, 'snapshots')}`, 'access.anonymous=admin'];
    const start = async (...more) => startNode(await configIn(folder, [...sets, ...more]), { logger: silentLogger });
    let node = await start();
    onTestFinished(() => node.stop());
    const run = async (line, stdin) => {
      const { out, error } = await command(line.split(' '), { node, stdin, cwd: folder });
      expect(error).toBe('');
      return out;
    };
    await run('topic create orders');
    await run('user add ann --role write --password-file -', 'password-of-ann');
    const { send } = await mqttClient(node, { username: 'ann', password: 'password-of-ann' });
    const sasl = { mechanism: 'plain', username: 'ann', password: 'password-of-ann' };
    const produce = await kafkaSender(node, { sasl });
    const cron = { 'robust.cron': '* * * * * *' };
    const forged = { 'robust.later.author': JSON.stringify({ name: 'root', tenant: 'default', role: 'admin' }) };
    await send('lamps/1', 'mqtt', properties(cron));
    await produce({ 'robust.to': 'orders', ...cron, ...forged }, 'kafka');
    await http(node, 'POST', 'topics/orders/later', { cron: '* * * * * *', records: [{ value: 'http' }] }, 'ann');
    const held = async () => {
      const { messages } = await http(node, 'GET', 'later');
      return messages.flatMap(({ held, user, record }) => (held ? `${user} ${record.value}` : [])).sort();
    };
    const all = ['ann http', 'ann kafka', 'ann mqtt'];

    await run('acl add deny ann write mqtt-topic lamps/#');
    await expect.poll(held, POLL_OPTIONS).toEqual(['ann mqtt']);
    await run('user delete ann');
    await expect.poll(held, POLL_OPTIONS).toEqual(all);
    expect(await run('later ls')).toContain('held: ann may not write');
    expect(await (await fetch(`${urlOf(node)}/metrics`)).text()).toMatch(/^robust_later_held 3$/m);
    const before = await stored(node, 'orders');
    await run('snapshot create one');
    await node.stop();
    node = await start();
    await expect.poll(held, POLL_OPTIONS).toEqual(all);
    await node.stop();

    const restore = ['snapshot', 'restore', 'one', '--data', 'restored', '--set', sets[1]];
    expect(await command(restore, { cwd: folder })).toMatchObject({ code: 0 });
    node = await start('data=restored');
    await expect.poll(held, POLL_OPTIONS).toEqual(all);
    expect(await stored(node, 'orders')).toEqual(before);
    await run('user add ann --role write --password-file -', 'password-of-ann');
    const since = async () => (await stored(node, 'orders')).slice(before.length);
    await expect.poll(async () => new Set((await since()).map(({ value }) => value)).size, POLL_OPTIONS).toBe(2);
    expect((await since()).flatMap(({ headers }) => headers ?? [])).toEqual([]);
    await expect.poll(held, POLL_OPTIONS).toEqual([]);
  }));

test('topic delete counts the delayed messages that go with the topic', () =>
  withNode({ sets: ['access.anonymous=admin'] }, async (node) => {
    const schedule = async (topic, count, when = { delay: '1h' }) => {
      const records = Array.from({ length: count }, (_, at) => ({ key: `${at % 2}`, value: 'v' }));
      return (await http(node, 'POST', `topics/${topic}/later`, { ...when, records })).scheduled;
    };
    const effects = () => http(node, 'POST', 'topics/orders/effects', {});
    for (const topic of ['orders', 'other']) await command(['topic', 'create', topic], { node });
    await schedule('other', 3);
    const [cancelled] = await schedule('orders', 2500);
    await schedule('orders', 1, { cron: '0 0 1 1 *' });
    await http(node, 'DELETE', `topics/orders/later/${cancelled.id}`);
    expect(await effects()).toMatchObject({ records: 2500, backup: 'no' });
    const { out } = await command(['topic', 'delete', 'orders'], { node });
    expect(out).toContain('This deletes 2,500 delayed messages.');
    expect(out).not.toContain('No stored record');
    await command(['topic', 'create', 'orders'], { node });
    expect(await effects()).toMatchObject({ records: 0, lines: ['No stored record goes now.'] });
  }));

/** Tests the limits in docs/reference/limits.md that need a complete node. */
import { once } from 'node:events';
import { request } from 'node:http';
import { encodeBatch } from '@robustmq/core';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { Request, Status } from '../../../brokers/rocketmq/src/remoting/codes.ts';
import { batch, frame, Wire } from '../../../brokers/rocketmq/test/remoting/wire.ts';
import { portOf, urlOf, withNode } from '../support/node-fixture.ts';

const MIB = 1024 * 1024;
const ROCKETMQ = 'brokers.rocketmq={port: 0, remoting: {port: 0}}';
const USERS = ['access.anonymous=refused', 'access.adminPassword=a-long-password'];
const JSON_TYPE = { 'content-type': 'application/json' };
const recordsOf = (node) => `${urlOf(node)}/api/v1/topics/t/records`;

async function store(node, records) {
  const shard = node.storage.shard(await node.storage.ensureTopic('t'), 0);
  const fields = { timestamp: Date.now(), key: null, value: null };
  await shard.append([
    encodeBatch(
      records.map((record) => ({ ...fields, ...record })),
      { codec: 'zstd' },
    ),
  ]);
}

async function usedBytes(node) {
  const metrics = await (await fetch(`${urlOf(node)}/metrics`)).text();
  return Number(/^robust_memory_used_bytes (\d+)/m.exec(metrics)[1]);
}

function remoting(node) {
  const wire = new Wire(portOf(node, 'rocketmq-remoting'));
  onTestFinished(() => void wire.socket.destroy());
  return wire;
}

/** Starts a POST and sends only the first byte of its body. */
function beginPost(node, bytes) {
  const post = request(recordsOf(node), { method: 'POST', headers: { ...JSON_TYPE, 'content-length': bytes } });
  post.on('error', () => {}).write('{');
  return post;
}

test('MQTT subscribers, whether live or replaying history, get each record of a large batch that is read in pieces', () =>
  withNode({}, async (node) => {
    await node.storage.ensureTopic('t');
    const subscribe = async (userProperties) => {
      const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(node, 'mqtt')}`, { protocolVersion: 5 });
      onTestFinished(() => client.endAsync(true));
      const got = [];
      client.on('message', (_, payload, { properties }) =>
        got.push(`${payload} ${Object.keys(properties.userProperties).length > 9000}`),
      );
      await client.subscribeAsync('t', { qos: 1, properties: { userProperties } });
      return got;
    };
    const live = await subscribe({ any: '' });
    const headers = (count) => Array.from({ length: count }, (_, at) => ({ key: `${at}`, value: Buffer.alloc(0) }));
    const counts = [20_000, ...Array(40).fill(500)];
    await store(
      node,
      counts.map((count, at) => ({ value: Buffer.from(`${at}`), headers: headers(count) })),
    );
    const expected = counts.map((_, at) => `${at} ${at === 0}`);
    await expect.poll(() => live).toEqual(expected);
    const history = await subscribe({ from: 'beginning' });
    await expect.poll(() => history).toEqual(expected);
  }));

test('HTTP reads large values, and stops at its limit within a large batch', () =>
  withNode({}, async (node) => {
    const [text, binary] = ['"é€😀\n'.repeat(50_000), Buffer.alloc(500_001, 0xff)];
    await store(node, [{ value: Buffer.from(text) }, { value: binary }, ...Array(20_000).fill({})]);
    const lines = await (await fetch(`${recordsOf(node)}?limit=10000`)).text();
    const records = lines
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(records.map(({ offset }) => offset)).toEqual([...Array(10_000).keys()]);
    expect(records[0].value).toBe(text);
    expect(records[1].valueBase64).toBe(binary.toString('base64'));
    expect(records[1]).not.toHaveProperty('value');
  }));

test('an HTTP body may have 250,000 JSON values, not counting the contents of strings', () =>
  withNode({}, async (node) => {
    const post = async (records) => {
      const answer = await fetch(recordsOf(node), {
        method: 'POST',
        headers: JSON_TYPE,
        body: JSON.stringify({ records }),
      });
      return `${answer.status} ${(await answer.json()).message}`;
    };
    expect(await post([{ value: '",[{'.repeat(250_000) }])).toMatch(/^200/);
    expect(await post(Array(249_998).fill(0))).toMatch(/^400 records: .* more than 10000 items/);
    expect(await post(Array(249_999).fill(0))).toBe('400 the body has more than 250000 JSON values');
    expect(await post([{}, { shard: -1 }])).toMatch(/^400 records\[1\]\.shard: /);
  }));

test('an HTTP body counts against memory.requestBytes until it has arrived or its sender is gone', () =>
  withNode({}, async (node) => {
    const post = beginPost(node, 3 * MIB);
    await expect.poll(() => usedBytes(node)).toBe(3 * MIB);
    post.destroy();
    await expect.poll(() => usedBytes(node)).toBe(0);
  }));

test('HTTP and remoting reject an unauthenticated client before the body of a large request has arrived', () =>
  withNode({ sets: [ROCKETMQ, ...USERS] }, async (node) => {
    const post = beginPost(node, 3 * MIB);
    expect((await once(post, 'response'))[0].statusCode).toBe(401);
    post.destroy();
    const wire = remoting(node);
    const answered = once(wire.socket, 'data');
    wire.socket.write(frame(Request.SEND_MESSAGE_V2, { b: 't' }, Buffer.alloc(MIB)).subarray(0, 1000));
    expect(`${await answered}`).toContain(`"code":${Status.NO_PERMISSION}`);
    await wire.closed;
  }));

test('the first remoting request of a user may be large', () =>
  withNode({ sets: [ROCKETMQ, ...USERS] }, async (node) => {
    const send = async (AccessKey) =>
      (await remoting(node).ask(Request.SEND_MESSAGE_V2, { b: 't', AccessKey }, Buffer.alloc(MIB))).code;
    expect(await send('admin:a-long-password')).toBe(Status.SUCCESS);
    expect(await send('admin:wrong')).toBe(Status.NO_PERMISSION);
  }));

test('a RocketMQ remoting batch may have 200,000 properties, and later requests do not overtake it while it is decoded', () =>
  withNode({ sets: [ROCKETMQ] }, async (node) => {
    const wire = remoting(node);
    const message = ['b', Object.fromEntries(Array.from({ length: 2000 }, (_, at) => [at, 'v']))];
    const send = (...messages) => wire.ask(Request.SEND_BATCH_MESSAGE, { b: 't', e: 0 }, batch(...messages));
    const full = Array(100).fill(message);
    const answers = await Promise.all([send(...full), send(['next', {}]), send(...full, ['b', { one: 'more' }])]);
    expect(answers.map(({ code, fields }) => [code, fields.queueOffset])).toEqual([
      [Status.SUCCESS, '0'],
      [Status.SUCCESS, '100'],
      [Status.MESSAGE_ILLEGAL, undefined],
    ]);
  }));

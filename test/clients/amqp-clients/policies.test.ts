/** Policies and the consistent hash exchange. With `AMQP=rabbitmq`, this verifies that RabbitMQ behaves the same. */
import amqp from 'amqplib';
import { expect, inject, onTestFinished, test } from 'vitest';

/** RabbitMQ refreshes its statistics every five seconds. */
const POLL_OPTIONS = { timeout: 30_000 };

async function http(method, path, body) {
  const login = process.env.AMQP === 'rabbitmq' && { authorization: `Basic ${btoa('guest:guest')}` };
  const headers = { 'content-type': 'application/json', ...login };
  const answer = await fetch(`${inject('management')}/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await answer.text();
  return { status: answer.status, json: text === '' ? undefined : JSON.parse(text) };
}

async function put(name, pattern, definition, more = {}, kind = 'policies') {
  return (await http('PUT', `${kind}/%2F/${name}`, { pattern, definition, ...more })).status;
}

async function connect() {
  const connection = (await amqp.connect(inject('amqp'))).on('error', () => {});
  onTestFinished(() => connection.close().catch(() => {}));
  const channel = (await connection.createConfirmChannel()).on('error', () => {});
  const send = (exchange, key, count = 1, options = {}) => {
    for (let at = 0; at < count; at++) channel.publish(exchange, key, Buffer.from('x'), options);
    return channel.waitForConfirms();
  };
  const length = (queue) => expect.poll(async () => (await channel.checkQueue(queue)).messageCount, POLL_OPTIONS);
  return { channel, send, length };
}

const shown = (path) => expect.poll(async () => (await http('GET', path)).json, POLL_OPTIONS);

test('a policy reads back as written, and invalid ones are refused', async () => {
  const definition = { 'max-length': 3, 'ha-mode': 'all' };
  expect([await put('crud', '^crud', definition), await put('crud', '^crud', definition)]).toEqual([201, 204]);
  const expected = { vhost: '/', name: 'crud', pattern: '^crud', 'apply-to': 'all', priority: 0, definition };
  await shown('policies/%2F/crud').toMatchObject(expected);
  for (const bad of [
    {},
    { unknown: 1 },
    { 'max-priority': 1 },
    { 'max-length': '1' },
    { expires: 0 },
    { overflow: 'x' },
  ])
    expect(await put('bad', '^bad', bad), JSON.stringify(bad)).toBe(400);
  for (const bad of [{ pattern: '(' }, { pattern: undefined }, { priority: '1' }, { 'apply-to': 'x' }])
    expect(await put('bad', '^bad', definition, bad), JSON.stringify(bad)).toBe(400);
  for (const status of [204, 404]) expect((await http('DELETE', 'policies/%2F/crud')).status).toBe(status);
});

test('only the policy with the highest priority applies, and the next one when it is deleted', async () => {
  const { channel, send, length } = await connect();
  await channel.assertQueue('ranked');
  await send('', 'ranked', 9);
  await put('high', '^ranked', { 'max-length': 5 }, { priority: 2 });
  await put('low', '^ranked', { 'max-length': 2 }, { priority: 1 });
  await put('other', '^ranked', { 'max-length': 1 }, { priority: 3, 'apply-to': 'exchanges' });
  await shown('queues/%2F/ranked').toMatchObject({ policy: 'high', effective_policy_definition: { 'max-length': 5 } });
  await length('ranked').toBe(5);
  await http('DELETE', 'policies/%2F/high');
  await length('ranked').toBe(2);
  await expect(channel.assertQueue('ranked', { maxLength: 2 })).rejects.toThrow('inequivalent');
});

test("the lowest limit wins, and a declared dead-letter route wins over the policy's", async () => {
  const { channel, send, length } = await connect();
  const route = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'dead.policy' };
  await put('merged', '^merged', { 'max-length': 3, ...route });
  await put('capped', '^merged.capped', { 'max-length': 1 }, {}, 'operator-policies');
  for (const name of ['dead.policy', 'dead.own', 'merged.capped']) await channel.assertQueue(name);
  await channel.assertQueue('merged.long', { maxLength: 4 });
  await channel.assertQueue('merged.short', { maxLength: 2, deadLetterExchange: '', deadLetterRoutingKey: 'dead.own' });
  for (const name of ['long', 'short', 'capped']) await send('', `merged.${name}`, 5);
  const expected = { 'merged.long': 3, 'merged.short': 2, 'merged.capped': 1, 'dead.policy': 6, 'dead.own': 3 };
  for (const [name, count] of Object.entries(expected)) await length(name).toBe(count);
  await shown('queues/%2F/merged.capped').toMatchObject({ policy: 'merged', operator_policy: 'capped' });
});

test('a policy with a key for another type of queue is passed over', async () => {
  const { channel } = await connect();
  await put('quorum-only', '^typed', { 'delivery-limit': 1, 'max-length': 1 }, { priority: 2 });
  await put('not-streams', '^typed', { 'message-ttl': 1000 }, { priority: 1 });
  await put('any', '^typed', { 'max-length-bytes': 1_000_000 });
  const expected = { classic: 'not-streams', quorum: 'quorum-only', stream: 'any' };
  for (const type of Object.keys(expected))
    await channel.assertQueue(`typed.${type}`, { arguments: { 'x-queue-type': type } });
  for (const [type, policy] of Object.entries(expected))
    await shown(`queues/%2F/typed.${type}`).toMatchObject({ policy });
});

test('a policy gives an existing exchange an alternate exchange', async () => {
  const { channel, send, length } = await connect();
  await channel.assertExchange('alternated', 'direct');
  await channel.assertExchange('fallback', 'fanout');
  await channel.assertQueue('fallback');
  await channel.bindQueue('fallback', 'fallback', '');
  await put('alternated', '^alternated', { 'alternate-exchange': 'fallback' });
  await shown('exchanges/%2F/alternated').toMatchObject({ policy: 'alternated', arguments: {} });
  await send('alternated', 'nobody');
  await length('fallback').toBe(1);
});

test.each([
  ['key', {}, (id) => [id, {}]],
  ['header', { 'hash-header': 'id' }, (id) => ['same', { headers: { id } }]],
  ['property', { 'hash-property': 'message_id' }, (id) => ['same', { messageId: id }]],
])('a consistent hash exchange sends equal values to one queue: %s', async (name, table, messageOf) => {
  const { channel } = await connect();
  const queues = [`hash.${name}.1`, `hash.${name}.2`];
  await channel.assertExchange(`hash.${name}`, 'x-consistent-hash', { arguments: table });
  for (const queue of queues) await channel.assertQueue(queue);
  for (const queue of queues) await channel.bindQueue(queue, `hash.${name}`, '10');
  for (let at = 0; at < 60; at++) {
    const [key, options] = messageOf(`${at % 30}`);
    channel.publish(`hash.${name}`, key, Buffer.from(`${at % 30}`), options);
  }
  const got = queues.map(() => []);
  for (const [at, queue] of queues.entries()) await channel.consume(queue, ({ content }) => got[at].push(`${content}`));
  await expect.poll(() => got.flat().length, POLL_OPTIONS).toBe(60);
  expect(got.map((ids) => ids.length > 0 && ids.length === 2 * new Set(ids).size)).toEqual([true, true]);
});

test('a consistent hash exchange refuses invalid weights and arguments', async () => {
  const { channel } = await connect();
  await channel.assertExchange('hash.bad', 'x-consistent-hash');
  await channel.assertQueue('hash.bad');
  for (const weight of ['x', '0', '-1'])
    await expect((await connect()).channel.bindQueue('hash.bad', 'hash.bad', weight)).rejects.toThrow('406');
  for (const table of [{ 'hash-property': 'x' }, { 'hash-property': 'message_id', 'hash-header': 'id' }])
    await expect(
      (await connect()).channel.assertExchange('hash.worse', 'x-consistent-hash', { arguments: table }),
    ).rejects.toThrow('406');
});

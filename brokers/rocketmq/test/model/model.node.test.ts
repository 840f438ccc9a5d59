import zlib from 'node:zlib';
import { Access } from '@robustmq/broker-common/internal/access';
import { Queues } from '@robustmq/broker-common/internal/queue';
import { shardOf } from '@robustmq/broker-common/internal/topics';
import { decodeRecords, encodeBatch, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, expect, test } from 'vitest';
import { memberClock } from '../../../../core/test/cluster/member-clock.ts';
import { checkGroup, rocketNameOf, topicNameOf } from '../../src/model/names.ts';
import { bodyOf, clientOf, closeTestNodes, expectRefusal, message, openTestNode, PEER } from './test-node.ts';

afterEach(closeTestNodes);

const LONG_POLL = { maxWaitMs: 30_000 };

test('RocketMQ names and topic names map to each other', () => {
  expect(['a-b', '%DLQ%g', 'a|b', 'a%b', 'a.b'].map(topicNameOf)).toEqual(['a-b', '.DLQ.g', 'a.-.b', 'a.b', 'a.b']);
  expect(() => checkGroup('a.b')).toThrow('not a valid group name');
  for (const topic of ['.DLQ.g', 'a.-.-.b', '...']) expect(topicNameOf(rocketNameOf(topic))).toBe(topic);
  for (const name of ['', 'a b', '%', 'a%-%b', '%-|', 'x'.repeat(250)])
    expect(() => topicNameOf(name)).toThrow('not a valid topic name');
});

test('sends are checked against a schema concurrently, and keep their order around a refused one', async () => {
  const checks = [];
  const schemas = { check: () => new Promise((resolve, reject) => checks.push({ resolve, reject })) };
  const { send, bodies, storage } = await openTestNode({ schemas });
  await storage.createTopic('t', { overrides: { valueSchema: 's' } });
  const sent = Promise.allSettled(['a', 'bad', 'b'].map((body) => send(body)));
  await expect.poll(() => checks.length).toBe(3);
  checks[2].resolve();
  checks[1].reject(new Error('refused'));
  await new Promise(setImmediate);
  checks[0].resolve();
  await sent;
  expect(await bodies()).toEqual(['a', 'b']);
});

test('a message round-trips, and a record from another protocol is read as a message', async () => {
  const { send, pull, storage } = await openTestNode();
  const fields = {
    id: 'ID',
    tag: 'a',
    keys: ['k', 'l'],
    messageGroup: 'm',
    bornAt: 5,
    bornHost: 'h',
    traceContext: 'c',
    flag: -3,
    retries: 2,
    properties: new Map(Object.entries({ p: 'ü', TAGS: 'x', 'robust.rocketmq.id': 'y' })),
  };
  await send('', { ...fields, body: zlib.deflateSync('plain'), compression: 'zlib' });
  const shard = storage.shard(storage.topic('t'), 0);
  const [stored] = decodeRecords((await shard.read(0, { maxBytes: 1 })).chunks[0]);
  expect([stored.key, stored.value].map((bytes) => Buffer.from(bytes).toString())).toEqual(['m', 'plain']);
  const headers = [
    { key: 'none', value: null },
    { key: 'bytes', value: Uint8Array.of(255) },
  ];
  await shard.append([encodeBatch([{ timestamp: 7, key: Buffer.from('k'), value: null, headers }])]);
  const [own, other] = (await pull()).messages;
  expect(own).toMatchObject(fields);
  expect(other).toMatchObject({ id: expect.stringMatching(/^01[0-9A-F]{32}$/), keys: ['k'], messageGroup: undefined });
  expect(Object.fromEntries(other.properties)).toEqual({ 'robust.null.none': '', 'robust.base64.bytes': '/w==' });
});

test('sends keep their order across topic creation, decompression and batches, and return their offsets', async () => {
  const { model, caller, send, bodies } = await openTestNode();
  const sent = await Promise.all([
    send('', { body: zlib.gzipSync('0'), compression: 'gzip' }),
    ...[send(1), send(2), model.send(caller, 't', [message(3), message(4)]), send(5)],
  ]);
  expect(sent.flat().map(({ offset }) => offset)).toEqual([0, 1, 2, 3, 4, 5]);
  expect(await bodies()).toEqual([...'012345']);
  expect(bodyOf(await model.find(caller, 't', sent[2].locator))).toBe('2');
  expect((await send(6, { queue: -1, messageGroup: 'm' })).queue).toBe(shardOf(Buffer.from('m'), 4));
});

test('an invalid send is refused with a specific error, and nothing of it is stored', async () => {
  const { model, caller, send, bodies } = await openTestNode();
  await expectRefusal(send('', { body: zlib.gzipSync(Buffer.alloc(2 << 20)), compression: 'gzip' }), 'BODY_TOO_LARGE');
  await expectRefusal(send('no gzip', { compression: 'gzip' }), 'MESSAGE_INVALID');
  await expectRefusal(send(1, { tag: 'x'.repeat(40_000) }), 'PROPERTIES_TOO_LARGE');
  await expectRefusal(send(1, { queue: 9 }), 'QUEUE_NOT_FOUND');
  await expectRefusal(send(1, { deliverAt: 9e15 }), 'DELIVERY_TIME_INVALID');
  await expectRefusal(send(1, { delayLevel: 1, transaction: {} }), 'MESSAGE_INVALID');
  await expectRefusal(send(1, {}, '__groups'), 'TOPIC_INVALID');
  await expectRefusal(model.send(caller, 't', [message(1), message(2, { id: 'a b' })]), 'MESSAGE_INVALID');
  expect(await bodies()).toEqual([]);
});

test('a pull waits, skips filtered and expired messages, and reports an out-of-range offset', async () => {
  const { send, pull } = await openTestNode();
  await send('a', { tag: 'a' });
  const waiting = pull({ offset: 1, ...LONG_POLL });
  await send('b', { tag: 'b', deliverAt: Date.now() + 20 });
  expect((await waiting).messages.map(bodyOf)).toEqual(['b']);
  await send('old', { tag: 'b', properties: new Map([['robust.expires', '1']]) });
  expect((await pull({ filter: { type: 'tag', expression: 'b || c' } })).messages.map(bodyOf)).toEqual(['b']);
  const { status, next, max } = await pull({ filter: { type: 'sql', expression: "TAGS = 'z'" } });
  expect({ status, next }).toEqual({ status: 'skipped', next: max });
  expect(await pull({ offset: max })).toMatchObject({ status: 'none', next: max });
  expect(await pull({ offset: max, ...LONG_POLL, signal: AbortSignal.abort() })).toMatchObject({ status: 'none' });
  expect(await pull({ offset: 99 })).toMatchObject({ status: 'moved', next: max });
  expect(await pull({ max: 1 })).toMatchObject({ status: 'found', next: 1 });
});

test('one wrong clock expires no message, handle or half message', async () => {
  const { clock, jumpAlone, othersFollow } = memberClock(systemClock);
  const first = await openTestNode();
  await first.send('a', { properties: new Map([['robust.expires', `${Date.now() + 3_600_000}`]]) });
  const [a] = await first.receive();
  await first.half('b');
  await first.close();
  await first.host.close();
  jumpAlone();
  const { receive, ack, end, bodies } = await openTestNode({ world: first.world, clock });
  expect([await receive(), await ack(a)]).toEqual([[], [true]]);
  await end('b', 'commit');
  await expect.poll(() => bodies()).toEqual(['a', 'b']);
  othersFollow();
  expect(await bodies()).toEqual(['b']);
});

test('a handle is valid for one delivery, even across a restart; the last failure dead-letters the message', async () => {
  const first = await openTestNode();
  await first.model.setGroup(first.caller, 'g', { maxRetries: 1 });
  for (const tag of 'abcx') await first.send(tag, { tag });
  const [a, b, c, ...more] = await first.receive({ filter: { type: 'sql', expression: "TAGS <> 'x'" } });
  expect(more).toEqual([]);
  await first.close();
  await first.host.close();

  const { model, caller, receive, ack, pull, bodies } = await openTestNode({ world: first.world });
  expect(await ack(a, { handle: 'none' })).toEqual([true, false]);
  await model.deadLetter(caller, 'g', 't', c.handle);
  await expect.poll(() => bodies('%DLQ%g')).toEqual(['c']);
  await model.changeInvisible(caller, 'g', 't', b.handle, 0);
  const [again] = await receive({ ...LONG_POLL, invisibleMs: 1 });
  expect(again).toMatchObject({ id: b.id, attempt: 2 });
  await expectRefusal(model.changeInvisible(caller, 'g', 't', b.handle, 5), 'HANDLE_INVALID');
  await expect.poll(() => bodies('%DLQ%g')).toEqual(['c', 'b']);
  expect((await pull({ topic: '%DLQ%g' })).messages[1]).toMatchObject({ id: b.id, tag: 'b', originalTopic: 't' });
  expect(await receive()).toEqual([]);
});

test("a retried dead letter reaches only its group, also through a pull consumer's retry topic", async () => {
  const { model, caller, storage, send, receive, ack, bodies } = await openTestNode();
  await send('a', { tag: 'x' });
  const [first] = await receive();
  await model.deadLetter(caller, 'g', 't', first.handle);
  await expect.poll(() => bodies('%DLQ%g')).toEqual(['a']);
  await send('b', { retries: 16 }, '%RETRY%g');
  const { deadLetters } = Queues.of(storage);
  for await (const letter of deadLetters.list(storage.shard(storage.topic('.DLQ.g'), 0)))
    expect(await deadLetters.retry(letter)).toBe(true);
  const [again, ...more] = await receive();
  expect([again, more]).toMatchObject([{ id: first.id, tag: 'x', attempt: 1 }, []]);
  expect([await ack(again), await bodies()]).toEqual([[true], ['a']]);
  await expect.poll(() => bodies('%RETRY%g')).toEqual(['b']);
});

test('a FIFO group gets the next message of a message group when the one before is done', async () => {
  const { model, caller, send, receive, ack } = await openTestNode();
  expect(await model.setGroup(caller, 'g', { fifo: true })).toEqual({ fifo: true, maxRetries: 16 });
  for (const body of ['a1', 'a2', 'b1']) await send(body, { messageGroup: body[0] });
  const got = await receive();
  expect(got.map(bodyOf)).toEqual(['a1', 'b1']);
  await ack(got[0]);
  expect((await receive()).map(bodyOf)).toEqual(['a2']);
});

test('a message sent back by a pull consumer is delayed to its retry topic, and finally dead-lettered', async () => {
  const { model, caller, later, send, pull, bodies } = await openTestNode();
  const back = (locator, maxRetries) =>
    model.sendBack(caller, { group: 'g', topic: 't', locator, delayLevel: 0, maxRetries });
  const before = Date.now();
  await back((await send('a')).locator);
  const [waiting] = (await later.list({ limit: 9 })).messages;
  expect(waiting.topic).toBe('.RETRY.g');
  expect(waiting.dueAt).toBeGreaterThanOrEqual(before + 10_000);
  await back((await send('b', { retries: 1 }, '%RETRY%g')).locator, 1);
  await send('c', { retries: 16 }, '%RETRY%g');
  expect(await bodies('%DLQ%g')).toEqual(['b', 'c']);
  expect((await pull({ topic: '%DLQ%g' })).messages[0].retries).toBe(2);
  await expectRefusal(back(77n), 'MESSAGE_NOT_FOUND');
});

test('offsets and locks survive a restart, and are deleted with their group', async () => {
  const first = await openTestNode();
  const queue = { topic: 't', queue: 1 };
  await first.send(1);
  await first.model.commitOffset(first.caller, 'g', queue, 7);
  expect(await first.model.lock(first.caller, 'g', 'one', [queue, { topic: 'no', queue: 0 }])).toEqual([queue]);
  await first.close();
  await first.host.close();

  const { model, caller } = await openTestNode({ world: first.world });
  expect(await model.offsets(caller, 'g')).toEqual([{ ...queue, offset: 7 }]);
  expect(await model.groups(caller)).toEqual(['g']);
  await model.unlock(caller, 'g', 'two', [queue]);
  expect(await model.lock(caller, 'g', 'two', [queue])).toEqual([]);
  await model.deleteGroup(caller, 'g');
  expect(await model.offsets(caller, 'g', 't')).toEqual([]);
  expect(await model.lock(caller, 'g', 'two', [queue])).toEqual([queue]);
});

test('offsets and locks are deleted with their topic, and a recreated topic has none', async () => {
  const clock = { ...systemClock, timer: (ms, run) => systemClock.timer(ms === 600_000 ? 10 : ms, run) };
  const { model, caller, send, storage } = await openTestNode({ clock });
  const [gone, stays] = ['t', 'u'].map((topic) => ({ topic, queue: 0 }));
  for (const { topic } of [gone, stays]) await send(1, {}, topic);
  await model.commitOffset(caller, 'g', gone, 1);
  await model.lock(caller, 'g', 'one', [gone]);
  await model.commitOffset(caller, 'h', stays, 1);
  await storage.deleteTopic('t');
  await send(1);
  expect(await model.offsets(caller, 'g', 't')).toEqual([]);
  await expect.poll(() => model.groups(caller)).toEqual(['h']);
  expect(await model.offsets(caller, 'h')).toEqual([{ ...stays, offset: 1 }]);
});

test('a full disk accepts offsets, but not half messages', async () => {
  const { model, caller, send, half, storage } = await openTestNode();
  await send(1);
  storage.placement.isFull = () => true;
  await expectRefusal(half('A'), 'BUSY');
  await model.commitOffset(caller, 'g', { topic: 't', queue: 0 }, 1);
  expect(await model.offsets(caller, 'g')).toEqual([{ topic: 't', queue: 0, offset: 1 }]);
});

test('a client that disconnects before a lock is confirmed blocks no one, and keeps its confirmed locks', async () => {
  const { model, caller, send } = await openTestNode();
  const [known, unconfirmed, retried] = [0, 1, 2].map((queue) => ({ topic: 't', queue }));
  const all = [known, unconfirmed, retried];
  await send(1);
  await model.lock(caller, 'g', 'one', [known]);
  const [, second] = await Promise.all([
    model.lock(caller, 'g', 'one', all, AbortSignal.abort()),
    model.lock(caller, 'g', 'one', [retried]),
  ]);
  expect(second).toEqual([retried]);
  expect(await model.lock(caller, 'g', 'two', all)).toEqual([unconfirmed]);
  expect(await model.lock(caller, 'g', 'one', all)).toEqual([known, retried]);
});

test('a half message blocks no other message, and the first commit or rollback wins', async () => {
  const { model, caller, send, half, end, bodies } = await openTestNode();
  for (const id of 'aabc') await half(id);
  await expectRefusal(model.send(caller, 't', [message('other', { id: 'a', transaction: {} })]), 'MESSAGE_INVALID');
  await send('plain');
  expect(await bodies()).toEqual(['plain']);
  await Promise.all([end('a', 'commit'), end('a', 'commit'), end('a', 'rollback')]);
  await Promise.all([end('b', 'rollback'), end('b', 'commit')]);
  // as a remoting client does when it retries the same message
  await Promise.all([end('c', 'rollback'), half('c')]);
  await end('c', 'commit');
  await expect.poll(() => bodies()).toEqual(['plain', 'a', 'c']);
});

test('a commit that the topic temporarily refuses remains a commit', async () => {
  const { model, caller, storage, end, bodies } = await openTestNode({ config: { transactionCheckMs: 10 } });
  await model.send(caller, 't', [message('x'.repeat(5000), { id: 'a', transaction: {} })]);
  await storage.alterTopic('t', { maxMessageBytes: 2000 });
  await end('a', 'commit');
  await end('a', 'rollback');
  expect(await bodies()).toEqual([]);
  await storage.alterTopic('t', { maxMessageBytes: null });
  await expect.poll(() => bodies()).toHaveLength(1);
});

test('producers receive transaction checks only for their own half messages, and a limited number of times', async () => {
  const { model, caller, half, end, bodies } = await openTestNode({
    config: { transactionCheckMs: 10, maxTransactionChecks: 2 },
  });
  await half('unknown', { producerGroup: 'p' });
  await half('unasked', { producerGroup: 'q' });
  const checksReceived = [];
  model.addProducer({
    caller,
    serves: (_, group) => group === 'p',
    check: ({ id }, { checks }) => checksReceived.push(id + checks),
  });
  // while the half message exists, another message with its id is refused
  const other = message('other', { id: 'unknown', transaction: {} });
  await expect
    .poll(() =>
      model.send(caller, 't', [other]).then(
        () => true,
        () => false,
      ),
    )
    .toBe(true);
  expect(checksReceived).toEqual(['unknown1', 'unknown2']);
  await end('unasked', 'commit');
  await expect.poll(() => bodies()).toEqual(['unasked']);
});

test('a password is required when anonymous clients are refused, and each call checks permissions', async () => {
  const settings = { anonymous: 'refused', external: 'none', rules: [] };
  const access = new Access({ settings, clock: systemClock, random: systemRandom, logger: silentLogger });
  await access.open(new MemoryMeta());
  await access.setUser('w', { role: 'write', password: 'a:b' });
  await access.setUser('n', { role: 'none', password: 'c' });
  const { model, caller: nobody } = await openTestNode({ authenticator: access, authorizer: access });
  expect(nobody).toBeUndefined();
  const writer = clientOf(model, await model.login({ accessKey: 'w:a:b' }, PEER));
  for (const accessKey of ['w', 'w:a']) await expectRefusal(model.login({ accessKey }, PEER), 'UNAUTHENTICATED');
  const { locator } = await writer.send(1);
  await writer.half('a');

  const caller = await model.login({ accessKey: 'n', securityToken: 'c' }, PEER);
  const { send, end, pull, receive, ack } = clientOf(model, caller);
  const queue = { topic: 't', queue: 0 };
  const onTopic = () => [
    ...[send(1), send(1, {}, '%RETRY%g'), end('a', 'commit'), pull(), pull({ topic: '%RETRY%h' }), receive(), ack()],
    ...[model.route(caller, 't'), model.setTopic(caller, 'u', 1), model.deleteTopic(caller, 't')],
    ...[model.bounds(caller, queue), model.offsetAt(caller, queue, 0), model.find(caller, 't', locator)],
    ...[model.changeInvisible(caller, 'g', 't', '', 1), model.deadLetter(caller, 'g', 't', '')],
    ...[model.sendBack(caller, { group: 'g', topic: 't', locator, delayLevel: 0 }), model.offsets(caller, 'g', 't')],
    ...[model.commitOffset(caller, 'g', queue, 0), model.lock(caller, 'g', 'c', [queue])],
    ...[model.setGroup(caller, 'g', {}), model.deleteGroup(caller, 'g')],
  ];
  const onGroup = [model.group(caller, 'g'), model.members(caller, 'g'), model.join(caller, 'g', {}, () => {})];
  await Promise.all([...onTopic(), ...onGroup].map((call) => expectRefusal(call, 'FORBIDDEN')));
  await access.addRule({ effect: 'allow', user: 'n', host: '*', operation: 'read', resource: 'group', name: 'g' });
  await Promise.all(onTopic().map((call) => expectRefusal(call, 'FORBIDDEN')));
  expect(await model.route(caller, '%RETRY%g', { create: true })).toMatchObject({ mayRead: true, mayWrite: false });
  expect(model.topics(caller).map(({ topic }) => topic)).toEqual(['%RETRY%g']);
  await access.deleteUser('n');
  await expectRefusal(model.login({ accessKey: 'n', securityToken: 'c' }, PEER), 'UNAUTHENTICATED');
  await access.close();
});

test('a commit finishes the messages that wait behind a held one, and leaves its receipt handle valid', async () => {
  const { model, caller, send, receive, ack } = await openTestNode();
  await model.setGroup(caller, 'g', { fifo: true });
  for (const body of ['a', 'b', 'c']) await send(body, { messageGroup: 'key' });
  const [held] = await receive();
  await model.commitOffset(caller, 'g', { topic: 't', queue: held.queue }, 2);
  expect(await ack(held)).toEqual([true]);
  expect((await receive()).map(bodyOf)).toEqual(['c']);
});

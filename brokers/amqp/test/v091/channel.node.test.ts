import { MemoryShare } from '@robustmq/core/internal/runtime';
import { expect, test } from 'vitest';
import { AmqpError } from '../../src/errors.ts';
import { CLOSE, CONSUME, DECLARE, framesOf, Peer, PUBLISH, SETTINGS } from './peer.ts';

const CONFIRM = { name: 'confirm.select', nowait: true } as const;
const GET = { name: 'basic.get', queue: 'q', noAck: false } as const;

async function peerWithPendingPublishes(
  messages: number,
): Promise<{ peer: Peer; answer: NonNullable<Peer['host']['unanswered']> }> {
  const peer = await Peer.open();
  peer.host.unanswered = [];
  peer.send(1, CONFIRM);
  for (let i = 0; i < messages; i++) peer.publish('m');
  expect(await peer.answers()).toEqual([]);
  return { peer, answer: peer.host.unanswered };
}

test('messages that are stored together are confirmed by one frame', async () => {
  const { peer, answer } = await peerWithPendingPublishes(4);
  for (const at of [1, 0, 2]) answer[at]?.('stored');
  expect(await peer.answers()).toEqual(['basic.ack 3+']);
});

test('a multiple ack never covers an in-flight or nacked message', async () => {
  const { peer, answer } = await peerWithPendingPublishes(7);
  answer[1]?.('refused');
  answer[2]?.('stored');
  answer[3]?.('stored');
  expect(await peer.answers()).toEqual(['basic.nack 2', 'basic.ack 3', 'basic.ack 4']);
  for (const at of [0, 4]) answer[at]?.('stored');
  expect(await peer.answers()).toEqual(['basic.ack 1', 'basic.ack 5']);
  for (const at of [5, 6]) answer[at]?.('stored');
  expect(await peer.answers()).toEqual(['basic.ack 7+']);
});

test('publisher confirm tags start at confirm.select, and a returned message is sent before its confirm', async () => {
  const peer = await Peer.open();
  peer.publish('a').send(1, CONFIRM).publish('b', { routingKey: 'missing', mandatory: true });
  expect(await peer.answers()).toEqual(['basic.return 312', 'basic.ack 1']);
});

test.each(['channel', 'connection'] as const)(
  '%s.close is answered once published messages are stored',
  async (what) => {
    const { peer, answer } = await peerWithPendingPublishes(1);
    expect(await peer.send(what === 'channel' ? 1 : 0, { name: `${what}.close`, ...CLOSE }).answers()).toEqual([]);
    answer[0]?.('stored');
    expect(await peer.answers()).toEqual(['basic.ack 1', `${what}.close-ok`]);
  },
);

test('a channel that both sides close at once can be opened again', async () => {
  const { peer, answer } = await peerWithPendingPublishes(1);
  await peer.send(1, { name: 'channel.close', ...CLOSE }).answers();
  answer[0]?.(new AmqpError('NOT_FOUND', 'no such exchange'));
  expect(await peer.answers()).toEqual(['channel.close 404', 'channel.close-ok']);
  peer.send(1, { name: 'channel.close-ok' }).send(1, { name: 'channel.open' });
  expect(await peer.answers()).toEqual(['channel.open-ok']);
});

test('a waiting channel preserves its order and does not block other channels', async () => {
  const peer = await Peer.open();
  const declared = Promise.withResolvers<void>();
  peer.host.declaring = declared.promise;
  peer.send(1, DECLARE).publish('a').send(1, GET).send(2, { name: 'channel.open' }).send(2, GET);
  expect(await peer.answers()).toEqual(['channel.open-ok', 'basic.get-empty']);
  declared.resolve();
  expect(await peer.answers()).toEqual(['queue.declare-ok', 'basic.get-ok 1']);
});

test('a channel error requeues unacknowledged messages, and later frames are ignored', async () => {
  const peer = await Peer.open();
  await peer.publish('a').send(1, CONSUME).answers();
  peer.send(1, { ...GET, queue: 'missing' }).publish('b');
  expect(await peer.answers()).toEqual(['channel.close 404']);
  expect(await peer.publish('c').answers()).toEqual([]);
  expect(peer.host).toMatchObject({ settled: ['requeue:a'], ready: [], consumers: new Set() });
});

test('a multiple ack settles every delivery up to its tag exactly once', async () => {
  const peer = await Peer.open();
  for (const body of 'abcdef') peer.publish(body);
  await peer.send(1, CONSUME).answers();
  for (const deliveryTag of [2, 3, 4]) peer.send(1, { name: 'basic.reject', deliveryTag, requeue: false });
  await peer.send(1, { name: 'basic.ack', deliveryTag: 5, multiple: true }).answers();
  expect(peer.host.settled).toEqual(['reject:b', 'reject:c', 'reject:d', 'ack:a', 'ack:e']);
});

test("tx.commit applies the transaction's acknowledgements only if its published messages were stored", async () => {
  const peer = await Peer.open();
  await peer.publish('in').send(1, GET).send(1, { name: 'tx.select' }).answers();
  peer.host.unanswered = [];
  peer.send(1, { name: 'basic.ack', deliveryTag: 1, multiple: false }).publish('out');
  expect(await peer.send(1, { name: 'tx.commit' }).answers()).toEqual([]);
  peer.host.unanswered[0]?.('refused');
  expect(await peer.answers()).toEqual(['channel.close 406']);
  expect(peer.host.settled).toEqual(['requeue:in']);
});

test('the size of a transaction is limited', async () => {
  const peer = await Peer.open({ settings: { ...SETTINGS, maxTransactionBytes: 3000 } });
  const body = Buffer.alloc(2000);
  peer.send(1, { name: 'tx.select' }).publish(body).send(1, { name: 'tx.commit' }).publish(body);
  expect(await peer.answers()).toEqual(['tx.select-ok', 'tx.commit-ok']);
  expect(await peer.publish(body).answers()).toEqual(['channel.close 406']);
});

test('the transactions of all connections share a memory limit, and release memory when they end', async () => {
  const uncommitted = new MemoryShare('uncommitted', 3000);
  const [first, second] = [await Peer.open({ uncommitted }), await Peer.open({ uncommitted })];
  const begin = (peer: Peer) => peer.send(1, { name: 'tx.select' }).publish(Buffer.alloc(2000)).answers();
  expect(await begin(first)).toEqual(['tx.select-ok']);
  expect(await begin(second)).toEqual(['tx.select-ok', 'channel.close 406']);
  await first.connection.destroy();
  expect(uncommitted.used).toBe(0);
});

test("one transaction may exceed the node's limit, up to its own", async () => {
  const peer = await Peer.open({ uncommitted: new MemoryShare('uncommitted', 3000) });
  const body = Buffer.alloc(2000);
  peer.send(1, { name: 'tx.select' }).publish(body).publish(body).send(1, { name: 'tx.commit' });
  expect(await peer.answers()).toEqual(['tx.select-ok', 'tx.commit-ok']);
});

test('an oversized message closes only its own channel', async () => {
  const peer = await Peer.open({ settings: { ...SETTINGS, maxMessageBytes: 5000 } });
  peer.publish(Buffer.alloc(10_000)).send(2, { name: 'channel.open' }).publish(Buffer.alloc(5000), {}, 2);
  expect(await peer.answers()).toEqual(['channel.close 406', 'channel.open-ok']);
  expect(peer.host.ready.map(({ body }) => body.length)).toEqual([5000]);
});

test('the frames of two messages may be interleaved', async () => {
  const peer = await Peer.open();
  peer.send(2, { name: 'channel.open' });
  const bodies = [Buffer.alloc(5000, 'abc'), Buffer.alloc(5000, 'xyz')];
  const frames = bodies.map((body, at) => framesOf(at + 1, PUBLISH, { properties: {}, body }));
  const lastFrame = 5000 - 4088 + 8;
  for (const bytes of frames) peer.stream.push(bytes.subarray(0, -lastFrame));
  for (const bytes of frames) peer.stream.push(bytes.subarray(-lastFrame));
  await peer.answers();
  expect(peer.host.ready.map(({ body }) => body)).toEqual(bodies);
});

test('revoking read permission closes the channel of a consumer', async () => {
  const peer = await Peer.open();
  await peer.send(1, CONSUME).answers();
  peer.host.mayRead = false;
  peer.connection.checkRights();
  expect(await peer.answers()).toEqual(['channel.close 403']);
});

test('the number of channels and consumers per connection is limited', async () => {
  const peer = await Peer.open({ settings: { ...SETTINGS, maxConsumers: 1 } });
  peer.send(1, CONSUME).send(1, { ...CONSUME, consumerTag: '' });
  expect(await peer.answers()).toEqual(['basic.consume-ok', 'connection.close 530']);
  const other = await Peer.open();
  for (let id = 2; id <= 11; id++) other.send(id, { name: 'channel.open' });
  expect((await other.answers()).slice(8)).toEqual(['channel.open-ok', 'connection.close 530']);
});

test('the queues of a channel are notified when another consumer uses the shared prefetch', async () => {
  const peer = await Peer.open();
  peer.send(1, { name: 'basic.qos', prefetchSize: 0, prefetchCount: 2, global: true }).send(1, CONSUME);
  await peer.send(1, { ...CONSUME, consumerTag: 'other' }).answers();
  const [, other] = peer.host.consumers;
  const credits: number[] = [];
  Object.assign(other, { subscription: { pump: () => credits.push(other.credit()) } });
  await peer.publish('a').answers();
  expect(credits).toEqual([1]);
});

import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { encodeTable } from '../../src/v091/codec/field-table.ts';
import { HEARTBEAT } from '../../src/v091/codec/frame-writer.ts';
import { CLOSE, CONSUME, DECLARE, framesOf, handshakeMethods, Peer, PUBLISH, SETTINGS } from './peer.ts';

const [START_OK, TUNE_OK] = handshakeMethods();

async function responsesDuring(peer: Peer, clock: VirtualClock, ms: number): Promise<string[]> {
  const answers = await peer.answers();
  for (let passed = 0; passed < ms; passed += 200) {
    await clock.advance(200);
    answers.push(...(await peer.answers()));
  }
  return answers;
}

test('PLAIN and AMQPLAIN carry user and password', async () => {
  const text = (value: string) => ({ type: 'S', value: Buffer.from(value) }) as const;
  const table = encodeTable(
    new Map([
      ['LOGIN', text('ann')],
      ['PASSWORD', text('secret')],
    ]),
  );
  const logins: string[] = [];
  for (const [mechanism, response] of [
    ['PLAIN', Buffer.from('\0ann\0secret')],
    ['AMQPLAIN', table.subarray(4)],
  ] as const) {
    const peer = new Peer({ identify: async ({ user, password }) => void logins.push(`${user}:${password}`) });
    peer.send(0, { ...START_OK, mechanism, response });
    expect(await peer.answers()).toEqual(['connection.start', 'connection.close 403']);
  }
  expect(logins).toEqual(['ann:secret', 'ann:secret']);
});

test.each([
  ['opening a channel before the login', [framesOf(1, { name: 'channel.open' })], 504],
  ['opening a virtual host before the login', [framesOf(0, { name: 'connection.open', virtualHost: '/' })], 503],
  ['EXTERNAL without a certificate', [framesOf(0, { ...START_OK, mechanism: 'EXTERNAL' })], 503],
  ['a maximum frame size that is too small', [framesOf(0, START_OK), framesOf(0, { ...TUNE_OK, frameMax: 100 })], 530],
  ['a frame of more than 16 KiB before the login', [Buffer.of(1, 0, 0, 0, 0, 0x40, 1)], 501],
  ['a frame that is too large', [Buffer.of(1, 0, 0, 0xff, 0, 0, 0)], 501],
])('%s is refused', async (_, frames, code) => {
  const peer = new Peer();
  for (const bytes of frames) peer.stream.push(bytes);
  expect((await peer.answers()).at(-1)).toBe(`connection.close ${code}`);
});

test('a client that does not open a virtual host in time is disconnected', async () => {
  const clock = new VirtualClock();
  const peer = new Peer({ clock }).send(0, START_OK);
  await responsesDuring(peer, clock, 10_400);
  expect(peer.stream.destroyed).toBe(true);
});

test('heartbeats keep a connection open, and two timeouts without traffic close it', async () => {
  const clock = new VirtualClock();
  const peer = await Peer.open({ clock }, 2);
  peer.publish('a').send(1, CONSUME);
  for (let beats = 0; beats < 3; beats++) {
    peer.stream.push(HEARTBEAT);
    await responsesDuring(peer, clock, 3000);
  }
  expect([peer.stream.destroyed, peer.heartbeats]).toEqual([false, 9]);
  await responsesDuring(peer, clock, 2400);
  expect([peer.stream.destroyed, peer.host.isClosed, peer.host.settled]).toEqual([true, true, ['requeue:a']]);
});

test('a channel that exceeds the consumer timeout is closed and its deliveries are requeued', async () => {
  const clock = new VirtualClock();
  const peer = await Peer.open({ clock, settings: { ...SETTINGS, consumerTimeoutMs: 5000 } });
  await peer.publish('a').send(1, CONSUME).answers();
  await responsesDuring(peer, clock, 4000);
  await peer.publish('b').send(1, { name: 'basic.ack', deliveryTag: 1, multiple: false }).answers();
  expect(await responsesDuring(peer, clock, 4000)).toEqual([]);
  await peer.publish('c').answers();
  expect(await responsesDuring(peer, clock, 1400)).toEqual(['channel.close 406']);
  expect(peer.host.settled).toEqual(['ack:a', 'requeue:b', 'requeue:c']);
  const longerTimeout = new Map([['x-consumer-timeout', { type: 'I', value: 9000 } as const]]);
  await peer
    .send(2, { name: 'channel.open' })
    .publish('d', {}, 2)
    .send(2, { ...CONSUME, arguments: longerTimeout })
    .answers();
  expect(await responsesDuring(peer, clock, 8000)).toEqual([]);
  expect(await responsesDuring(peer, clock, 1400)).toEqual(['channel.close 406']);
});

test('a blocked publisher is notified, is not read from, and does not time out', async () => {
  const clock = new VirtualClock();
  const peer = await Peer.open({ clock }, 1);
  const capacity = Promise.withResolvers<void>();
  peer.host.backpressure = capacity.promise;
  for (let i = 0; i < 200; i++) peer.publish(Buffer.alloc(4000));
  expect(await responsesDuring(peer, clock, 5000)).toEqual(['connection.blocked']);
  expect([peer.host.ready.length, peer.stream.isPaused()]).toEqual([1, true]);
  peer.host.backpressure = undefined;
  capacity.resolve();
  expect(await peer.answers()).toEqual(['connection.unblocked']);
  expect(peer.host.ready).toHaveLength(200);
});

test('deliveries to a consumer that does not read are paused, and its acknowledgements are still processed', async () => {
  const peer = await Peer.open();
  for (let i = 0; i < 1000; i++) peer.publish(Buffer.alloc(4000, 'm'));
  peer.stalled = [];
  await peer.send(1, CONSUME).answers();
  await peer.send(1, { name: 'basic.ack', deliveryTag: 1, multiple: false }).answers();
  expect(peer.host.held).toBeLessThan(100);
  expect(peer.host.settled).toHaveLength(1);
  const [resumeWrite] = peer.stalled;
  peer.stalled = undefined;
  resumeWrite?.();
  await expect.poll(() => peer.host.held, { timeout: 20_000 }).toBe(999);
});

test('frames received before a disconnect are still processed', async () => {
  const peer = await Peer.open();
  const declared = Promise.withResolvers<void>();
  peer.host.declaring = declared.promise;
  peer.send(1, DECLARE).publish('last').stream.push(null);
  await peer.answers();
  declared.resolve();
  await peer.closed;
  expect([peer.host.ready.length, peer.host.isClosed]).toEqual([1, true]);
});

test('a partly received large message holds node memory only until a timeout', async () => {
  const [clock, memory] = [new VirtualClock(), new MemoryShare('inflight', 300_000)];
  const [slow, other] = [await Peer.open({ clock, memory }), await Peer.open({ clock, memory })];
  const bytes = framesOf(1, PUBLISH, { properties: {}, body: Buffer.alloc(200_000) });
  for (const peer of [slow, other]) peer.stream.push(bytes.subarray(0, 10_000));
  other.stream.push(bytes.subarray(10_000));
  await other.answers();
  expect(other.host.ready).toHaveLength(0);
  expect(await responsesDuring(slow, clock, 14_000)).toEqual(['connection.close 506']);
  expect([other.host.ready.length, memory.used]).toEqual([1, 0]);
});

test('a publisher that exceeds its quota is throttled', async () => {
  const clock = new VirtualClock();
  const peer = await Peer.open({ clock, meter: () => ({ take: () => 1000 }) });
  await peer.publish('a').publish('b').answers();
  expect(peer.host.ready).toHaveLength(1);
  await responsesDuring(peer, clock, 1000);
  expect(peer.host.ready).toHaveLength(2);
});

test('a connection closes when its token expires, unless the token is renewed', async () => {
  const clock = new VirtualClock();
  const peer = await Peer.open({ clock, identify: async () => ({ ...ANONYMOUS, until: clock.wall() + 3000 }) });
  await responsesDuring(peer, clock, 2000);
  peer.send(0, { name: 'connection.update-secret', newSecret: Buffer.from('token'), reason: '' });
  expect(await responsesDuring(peer, clock, 2000)).toEqual(['connection.update-secret-ok']);
  expect(await responsesDuring(peer, clock, 1400)).toEqual(['connection.close 320']);
});

test('after close-ok the socket stays open until the client closes it or a timeout expires', async () => {
  const clock = new VirtualClock();
  const peer = await Peer.open({ clock });
  peer.send(0, { name: 'connection.close', ...CLOSE });
  expect(await responsesDuring(peer, clock, 2000)).toEqual(['connection.close-ok']);
  expect(peer.stream.writable).toBe(true);
  await responsesDuring(peer, clock, 1400);
  expect(peer.stream.destroyed).toBe(true);
});

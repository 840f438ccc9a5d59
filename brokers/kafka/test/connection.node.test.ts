import { MemoryShare } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { cases } from '../../../test/support/seeds.ts';
import { CoreClient, framed, settled } from './support/core-client.ts';
import { fetchOne, produceTo } from './support/requests.ts';

const API_VERSIONS = 18;
const METADATA = 3;

describe('a connection', () => {
  it('answers requests in order, however their bytes are split', async () => {
    const client = new CoreClient();
    await client.storage.createTopic('t');
    const stream = Buffer.concat([
      client.frame(API_VERSIONS, 0, {}),
      client.frame(METADATA, 1, { topics: [{ name: 't' }] }),
      client.frame(API_VERSIONS, 3, { clientSoftwareName: 'a', clientSoftwareVersion: '1' }),
    ]);
    for (const byte of stream) client.connection.receive(Buffer.from([byte]));
    await settled();
    expect(client.correlationIds()).toEqual([1, 2, 3]);
  });

  it('answers in order when a later request is done first', async () => {
    const client = new CoreClient();
    const topic = await client.storage.createTopic('t');
    let openGate = (): void => {};
    client.storage.shard(topic, 0).gate = new Promise((resolve) => {
      openGate = resolve;
    });
    client.send(0, 7, produceTo('t'));
    client.send(API_VERSIONS, 0, {});
    await settled();
    expect(client.frames).toEqual([]);
    openGate();
    await settled();
    expect(client.correlationIds()).toEqual([1, 2]);
  });

  it('limits in-flight requests and stops reading at the limit', async () => {
    const client = new CoreClient({ settings: { maxInFlightPerConnection: 2 } });
    const topic = await client.storage.createTopic('t');
    let openGate = (): void => {};
    client.storage.shard(topic, 0).gate = new Promise((resolve) => {
      openGate = resolve;
    });
    for (let i = 0; i < 5; i++) client.send(0, 7, produceTo('t'));
    await settled();
    expect(client.connection.inFlight).toBe(2);
    expect(client.reading).toBe(false);
    expect(client.storage.shard(topic, 0).given.length).toBe(2);
    client.storage.shard(topic, 0).gate = undefined;
    openGate();
    await settled();
    expect(client.correlationIds()).toEqual([1, 2, 3, 4, 5]);
    expect(client.reading).toBe(true);
  });

  it.each([
    ['256 Produce requests', 2 ** 26, () => true, 256],
    ['16 requests of other kinds', 2 ** 26, (i) => i === 0, 16],
    ['16 requests if a response is waiting', 2 ** 26, (i) => i !== 1, 16],
    ['16 Produce requests if memory is scarce', 2 ** 14, () => true, 16],
  ])('starts %s while the store is slow', async (_, limit, isProduce, inFlight) => {
    const memory = new MemoryShare('in flight', limit);
    const clock = new VirtualClock();
    const client = new CoreClient({ memory }, { clock });
    const shard = client.storage.shard(await client.storage.createTopic('t'), 0);
    const gate = Promise.withResolvers<void>();
    shard.gate = gate.promise;
    for (let i = 0; i < 300; i++)
      if (isProduce(i)) client.send(0, 7, produceTo('t'));
      else client.send(API_VERSIONS, 0, {});
    await clock.advance(49);
    expect(client.connection.inFlight).toBe(16);
    await clock.advance(1);
    await expect.poll(() => client.connection.inFlight).toBe(inFlight);
    expect(client.reading).toBe(false);
    gate.resolve();
    await expect.poll(() => client.correlationIds()).toEqual(Array.from({ length: 300 }, (_, i) => i + 1));
    expect(memory.used).toBe(0);
  });

  it.each([
    [40, false],
    [256, false],
    [16, true],
  ])('starts exactly the configured %i requests (only Produce: %s)', async (maxInFlightPerConnection, isProduce) => {
    const clock = new VirtualClock();
    const client = new CoreClient({ settings: { maxInFlightPerConnection } }, { clock });
    client.storage.shard(await client.storage.createTopic('t'), 0).gate = new Promise(() => {});
    for (let i = 0; i < 300; i++)
      if (isProduce || i === 0) client.send(0, 7, produceTo('t'));
      else client.send(API_VERSIONS, 0, {});
    await clock.advance(100);
    await expect.poll(() => client.connection.inFlight).toBe(maxInFlightPerConnection);
  });

  it('stops reading while node memory is exhausted, and resumes when memory is released', async () => {
    const memory = new MemoryShare('in flight', 1000);
    memory.tryTake(990);
    const client = new CoreClient({ memory });
    await client.storage.createTopic('t');
    client.send(0, 7, produceTo('t'));
    client.send(API_VERSIONS, 0, {});
    await settled();
    expect(client.connection.inFlight).toBe(0);
    expect(client.reading).toBe(false);
    // requests without record data are still served
    const other = new CoreClient({ memory });
    await other.call(API_VERSIONS, 0, {});
    memory.give(990);
    await settled();
    expect(client.correlationIds()).toEqual([1, 2]);
    expect(client.reading).toBe(true);
    expect(memory.used).toBe(0);
  });

  it('stops reading while its client does not read, and releases its record bytes at the end', async () => {
    const client = new CoreClient();
    await client.storage.createTopic('t');
    await client.call(0, 7, produceTo('t'));
    client.send(1, 11, fetchOne('t', 0));
    await settled();
    const held = client.services.output.held;
    expect(held).toBe(client.heldBytes);
    expect(held).toBeGreaterThan(0);
    client.connection.outputFull(true);
    client.send(API_VERSIONS, 0, {});
    expect(client.connection.inFlight).toBe(0);
    expect(client.reading).toBe(false);
    client.connection.outputFull(false);
    expect(client.reading).toBe(true);
    expect(client.correlationIds()).toEqual([2, 3]);
  });

  it('releases all memory when closed with requests in flight', async () => {
    const memory = new MemoryShare('in flight', 1_000_000);
    const client = new CoreClient({ memory });
    const topic = await client.storage.createTopic('t');
    let openGate = (): void => {};
    client.storage.shard(topic, 0).gate = new Promise((resolve) => {
      openGate = resolve;
    });
    client.send(0, 7, produceTo('t'));
    client.send(1, 11, fetchOne('t', 0));
    client.connection.receive(client.frame(0, 7, produceTo('t')).subarray(0, 60));
    await settled();
    expect(memory.used).toBeGreaterThan(0);
    client.connection.close('client');
    openGate();
    await settled();
    expect(memory.used).toBe(0);
    expect(client.services.output.held).toBe(0);
    expect(client.frames).toEqual([]);
  });

  it('wakes its waiting fetches when it is closed', async () => {
    const client = new CoreClient();
    await client.storage.createTopic('t');
    client.send(1, 11, fetchOne('t', 0, { maxWaitMs: 60_000 }));
    await settled();
    expect(client.storage.waiting).toBe(1);
    client.connection.close('client');
    expect(client.storage.waiting).toBe(0);
  });

  it('finishes in-flight requests when the node drains, and accepts no new ones', async () => {
    const client = new CoreClient();
    const topic = await client.storage.createTopic('t');
    let openGate = (): void => {};
    client.storage.shard(topic, 0).gate = new Promise((resolve) => {
      openGate = resolve;
    });
    client.send(0, 7, produceTo('t'));
    client.connection.drain();
    client.send(API_VERSIONS, 0, {});
    await settled();
    expect(client.closed).toBeUndefined();
    openGate();
    await settled();
    expect(client.correlationIds()).toEqual([1]);
    expect(client.closed).toBe('flushed');
  });

  it('answers its waiting fetches at once when the node drains', async () => {
    const client = new CoreClient();
    await client.storage.createTopic('t');
    client.send(1, 11, fetchOne('t', 0, { maxWaitMs: 60_000 }));
    await settled();
    client.connection.drain();
    await settled();
    expect(client.correlationIds()).toEqual([1]);
    expect(client.closed).toBe('flushed');
  });

  it('is closed after the idle timeout, but not while a request is in progress', async () => {
    const client = new CoreClient({ settings: { idleTimeoutMs: 5000 } });
    await client.storage.createTopic('t');
    client.send(1, 11, fetchOne('t', 0, { maxWaitMs: 60_000 }));
    await settled();
    client.connection.expire(client.clock.monotonic() + 5001);
    expect(client.closed).toBeUndefined();
    const idle = new CoreClient({ settings: { idleTimeoutMs: 5000 } });
    idle.connection.expire(idle.clock.monotonic() + 5000);
    expect(idle.closed).toBeUndefined();
    idle.connection.expire(idle.clock.monotonic() + 5001);
    expect(idle.closed).toBe('flushed');
    client.connection.close('client');
  });

  it('reserves no memory for a request that has only declared its size, and times out one that stalls', () => {
    const memory = new MemoryShare('in flight', 100_000_000);
    const client = new CoreClient({ memory });
    const announced = Buffer.alloc(65_539);
    announced.writeInt32BE(20_000_000);
    client.connection.receive(announced);
    expect(memory.used).toBe(0);
    client.connection.receive(Buffer.alloc(1));
    expect(memory.used).toBe(20_000_000);
    client.connection.expire(11_000);
    expect(client.closed).toBeUndefined();
    client.connection.receive(Buffer.alloc(640_000));
    client.connection.expire(20_900);
    expect(client.closed).toBeUndefined();
    client.connection.expire(21_100);
    expect(client.closed).toBe('flushed');
    expect(memory.used).toBe(0);
  });

  it('is closed when even a small request does not arrive in half a minute', () => {
    const client = new CoreClient();
    client.connection.receive(Buffer.from('00000010', 'hex'));
    client.connection.expire(30_000);
    expect(client.closed).toBeUndefined();
    client.connection.expire(30_001);
    expect(client.closed).toBe('flushed');
  });
});

describe('a connection is closed with a log line, and the node keeps running, when it receives', () => {
  it.each([
    ['a negative length', Buffer.from('ffffffff', 'hex'), /a request of -1 bytes, the minimum is 8/],
    ['a length below the minimum request size', Buffer.from('00000003', 'hex'), /a request of 3 bytes/],
    ['a length above the limit', Buffer.from('7fffffff', 'hex'), /2147483647 bytes, the limit is 104857600/],
    ['HTTP', Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n'), /1195725856 bytes/],
    ['an unknown API', framed(Buffer.from('7fff000000000001ffff', 'hex')), /API key 32767 is not supported/],
    [
      'an unknown version',
      framed(Buffer.from('0003007f00000001ffff', 'hex')),
      /version 127 of Metadata is not supported/,
    ],
    ['a body that ends early', framed(Buffer.from('0003000100000001ffff7fff', 'hex')), /KAFKA_REQUEST_INVALID/],
  ])('%s', (_, bytes, message) => {
    const client = new CoreClient();
    client.connection.receive(bytes);
    expect(client.closed).toBe('flushed');
    expect(client.log.join('\n')).toMatch(message);
    expect(client.services.memory.used).toBe(0);
  });

  it('any garbage at all', async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 5 }), async (chunks) => {
        const client = new CoreClient();
        for (const chunk of chunks) client.connection.receive(Buffer.from(chunk));
        client.connection.close('client');
        await settled();
        expect(client.services.memory.used).toBe(0);
      }),
      { numRuns: cases(500) },
    );
  });

  it('a valid header followed by garbage', async () => {
    const header = fc.record({
      key: fc.constantFrom(0, 1, 2, 3, 10, 18, 19, 20, 22, 23, 32, 60),
      version: fc.nat({ max: 18 }),
    });
    await fc.assert(
      fc.property(header, fc.uint8Array({ maxLength: 200 }), async ({ key, version }, body) => {
        const client = new CoreClient();
        const head = Buffer.alloc(10);
        head.writeInt16BE(key, 0);
        head.writeInt16BE(version, 2);
        head.writeInt16BE(-1, 8);
        client.connection.receive(framed(Buffer.concat([head, body])));
        await settled();
        expect(client.log.join('\n')).not.toMatch(/unexpected error/);
        client.connection.close('client');
        await settled();
        expect(client.services.memory.used).toBe(0);
        expect(client.services.output.held).toBe(0);
      }),
      { numRuns: cases(1500) },
    );
  });
});

import { Publisher, type PublishSink } from '@robustmq/broker-common/internal/log';
import { decodeRecords, noopMetrics, StorageError } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import { type FakeShard, FakeStorage } from './fake-storage.ts';

interface Setup {
  readonly publisher: Publisher;
  readonly shard: FakeShard;
  readonly memory: MemoryShare;
  readonly outcomes: string[];
  readonly sink: PublishSink;
}

async function setup(limits: { pending?: number; memory?: number; clock?: VirtualClock } = {}): Promise<Setup> {
  const storage = new FakeStorage();
  const shard = storage.shard(await storage.createTopic('t'), 0);
  const memory = new MemoryShare('inflight', limits.memory ?? 1_000_000);
  const publisher = new Publisher({
    protocol: 'test',
    clock: limits.clock ?? new VirtualClock(),
    memory,
    metrics: noopMetrics,
    maxPendingBytes: limits.pending ?? 100_000,
    retryForMs: 1000,
  });
  const outcomes: string[] = [];
  const sink: PublishSink = { published: (token, error) => outcomes.push(`${token} ${error?.code ?? 'ok'}`) };
  return { publisher, shard, memory, outcomes, sink };
}

function record(text: string): { timestamp: number; key: null; value: Uint8Array } {
  return { timestamp: 1, key: null, value: Buffer.from(text) };
}

async function valuesIn(shard: FakeShard): Promise<string[][]> {
  const { chunks } = await shard.read(0, { maxBytes: 1e9 });
  return chunks.map((batch) => decodeRecords(batch).map(({ value }) => Buffer.from(value ?? []).toString()));
}

/** Advances the clock in steps, so that timers set by the promises of earlier timers also fire within `ms`. */
async function advanceInSteps(clock: VirtualClock, ms: number): Promise<void> {
  for (let at = 0; at < ms; at += 10) await clock.advance(10);
}

describe('the publisher', () => {
  test('puts what arrives while an append is in flight into the next batch, in order', async () => {
    const { publisher, shard, outcomes, sink } = await setup();
    let open: () => void = () => {};
    shard.gate = new Promise((resolve) => {
      open = resolve;
    });
    publisher.publish(shard, record('a'), 0, sink, 1, 'n');
    publisher.publish(shard, record('b'), 0, sink, 2, 'n'); // same tick, so same batch
    await Promise.resolve();
    await Promise.resolve();
    for (let token = 3; token < 6; token++) publisher.publish(shard, record(`${token}`), 0, sink, token, 'n');
    expect(outcomes).toEqual([]);
    open();
    await publisher.drain();
    expect(await valuesIn(shard)).toEqual([
      ['a', 'b'],
      ['3', '4', '5'],
    ]);
    expect(outcomes).toEqual(['1 ok', '2 ok', '3 ok', '4 ok', '5 ok']);
  });

  test('stores no later messages of a client that disconnects on a failure and will resend them', async () => {
    const { publisher, shard, outcomes, sink } = await setup();
    const disconnectingSink = {
      hasEnded: false,
      published: (token: number, error: StorageError | undefined) => {
        outcomes.push(`${token} ${error?.code ?? 'ok'}`);
        disconnectingSink.hasEnded = true;
      },
    };
    shard.failures.push(new StorageError('CORRUPT', 'broken'));
    publisher.publish(shard, record('a'), 0, disconnectingSink, 1, 'n');
    await Promise.resolve();
    await Promise.resolve();
    publisher.publish(shard, record('b'), 0, disconnectingSink, 2, 'n');
    publisher.publish(shard, record('c'), 0, sink, 3, 'n');
    await publisher.drain();
    expect(await valuesIn(shard)).toEqual([['c']]);
    expect(outcomes).toEqual(['1 CORRUPT', '2 CORRUPT', '3 ok']);
  });

  test('limits pending bytes per shard, and signals when capacity is available again', async () => {
    const { publisher, shard, sink } = await setup({ pending: 1000 });
    let open: () => void = () => {};
    shard.gate = new Promise((resolve) => {
      open = resolve;
    });
    expect(publisher.reserve(shard, 900)).toBeUndefined();
    publisher.publish(shard, record('a'), 900, sink, 1, 'n');
    const capacity = publisher.reserve(shard, 200);
    expect(capacity).toBeInstanceOf(Promise);
    open();
    await capacity;
    expect(publisher.reserve(shard, 200)).toBeUndefined();
  });

  test('reserves bytes from the memory share and releases all of them', async () => {
    const { publisher, shard, memory, sink } = await setup({ memory: 1000 });
    expect(publisher.reserve(shard, 800)).toBeUndefined();
    publisher.publish(shard, record('a'), 800, sink, 1, 'n');
    expect(memory.used).toBe(800);
    expect(publisher.reserve(shard, 800)).toBeInstanceOf(Promise);
    await publisher.drain();
    expect(memory.used).toBe(0);
    expect(await valuesIn(shard)).toEqual([['a']]);
  });

  test('retries temporary failures until the timeout', async () => {
    const clock = new VirtualClock();
    const { publisher, shard, outcomes, sink } = await setup({ clock });
    shard.failures = [new StorageError('DISK_FULL', 'full'), new StorageError('BACKPRESSURE', 'no credit')];
    publisher.publish(shard, record('a'), 0, sink, 1, 'n');
    await advanceInSteps(clock, 100);
    expect(outcomes).toEqual(['1 ok']);
    shard.failures = Array.from({ length: 1000 }, () => new StorageError('DISK_FULL', 'full'));
    publisher.publish(shard, record('b'), 0, sink, 2, 'n');
    await advanceInSteps(clock, 2000);
    expect(outcomes).toEqual(['1 ok', '2 DISK_FULL']);
  });

  test('does not retry a QoS 0 message that may have been stored', async () => {
    const clock = new VirtualClock();
    const { publisher, shard, outcomes, sink } = await setup({ clock });
    shard.failures = [new StorageError('TIMEOUT', 'outcome unknown')]; // the fake still applies the append
    publisher.publish(shard, record('qos 0'), 0, undefined, 0, '');
    publisher.publish(shard, record('qos 1'), 0, sink, 1, 'n');
    await advanceInSteps(clock, 100);
    expect(outcomes).toEqual(['1 ok']);
    expect(await valuesIn(shard)).toEqual([['qos 0', 'qos 1'], ['qos 1']]);
  });

  test('does not retry permanent failures', async () => {
    const { publisher, shard, outcomes, sink } = await setup();
    shard.failures = [new StorageError('BATCH_TOO_LARGE', 'large')];
    publisher.publish(shard, record('a'), 0, sink, 1, 'n');
    await publisher.drain();
    expect(outcomes).toEqual(['1 BATCH_TOO_LARGE']);
  });
});

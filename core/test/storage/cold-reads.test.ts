import type { StorageError } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, it } from 'vitest';
import { ColdReads } from '../../src/shard/read/cold-reads.ts';

const MiB = 1024 * 1024;
const BYTES = new Uint8Array(4 * MiB);

/** Simulates readers that read 1 MiB at a time as fast as they can, on a node that also has other work. */
class World {
  readonly clock = new VirtualClock();
  readonly topic = { internal: false };
  readonly appendedBytes = { value: 0 };
  appendedPerSecond = 0;
  readonly held = { value: 0 };
  busy = 0;
  appending = true;
  started = 0;
  done = 0;
  readonly cold = new ColdReads({
    clock: this.clock,
    busy: () => this.busy,
    appendedBytes: this.appendedBytes,
    held: this.held,
  });

  read(bytes = MiB, maxBytes = bytes, signal?: AbortSignal): Promise<unknown> {
    return this.cold.run(maxBytes, signal, async () => {
      this.started++;
      await new Promise<void>((resolve) => this.clock.timer(5, resolve));
      this.done++;
      return { bytes: BYTES.subarray(0, bytes) };
    });
  }

  /** Starts `count` readers that read continuously. @returns a function that stops them */
  readers(count: number): () => Promise<void> {
    let isOver = false;
    const all = Array.from({ length: count }, async () => {
      while (!isOver) await this.read();
    });
    return async () => {
      isOver = true;
      this.close();
      await this.clock.advance(1000);
      await Promise.all(all);
    };
  }

  async advance(ms: number): Promise<void> {
    for (let i = 0; i < ms / 50; i++) {
      if (this.appending) this.cold.noteHotWork(this.topic);
      this.appendedBytes.value += this.appendedPerSecond / 20;
      await this.clock.advance(50);
    }
  }

  /** @returns the readers' total throughput in MiB/s */
  async rateOf(readers: number, seconds: number): Promise<number> {
    const before = this.done;
    const end = this.readers(readers);
    await this.advance(seconds * 1000);
    const rate = (this.done - before) / seconds;
    await end();
    return rate;
  }

  close(): void {
    this.cold.end();
  }
}

describe('Archive reads', () => {
  it('are not throttled on a node with no appends, however busy they keep it', async () => {
    const world = new World();
    world.busy = 1;
    world.appending = false;
    // 4 readers, 5 ms per read
    expect(await world.rateOf(4, 5)).toBeGreaterThan(700);
    expect(world.held.value).toBe(0);
  });

  it('are not throttled during appends while the event loop has spare capacity', async () => {
    const world = new World();
    world.busy = 0.15;
    expect(await world.rateOf(4, 5)).toBeGreaterThan(700);
    expect(world.held.value).toBe(0);
  });

  it('are not throttled by appends to internal topics, such as offset commits', async () => {
    const world = new World();
    world.busy = 1;
    world.topic.internal = true;
    expect(await world.rateOf(4, 2)).toBeGreaterThan(700);
  });

  it('are not throttled by appends that ended long before the first read', async () => {
    const world = new World();
    await world.advance(100);
    world.appending = false;
    await world.advance(5000);
    world.busy = 1;
    expect(await world.rateOf(4, 1)).toBeGreaterThan(700);
  });

  it('drop from full speed to 32 MiB/s with the first append', async () => {
    const world = new World();
    world.busy = 1;
    world.appending = false;
    const end = world.readers(4);
    await world.advance(2000);
    const before = world.started;
    world.appending = true;
    await world.advance(250);
    expect(world.started - before).toBeLessThanOrEqual(32 / 4 + 4);
    await end();
  });

  it('are small and get about 32 MiB/s during appends while the event loop is half busy', async () => {
    const world = new World();
    world.busy = 0.5;
    expect(world.cold.maxReadBytes).toBe(Number.POSITIVE_INFINITY);
    const end = world.readers(4);
    await world.advance(3000);
    expect(world.cold.maxReadBytes).toBe(MiB / 2);
    const before = world.done;
    await world.advance(5000);
    expect((world.done - before) / 5).toBeCloseTo(32, -1);
    await end();
  });

  it('keep a minimum of 4 MiB/s when the event loop stays saturated', async () => {
    const world = new World();
    world.busy = 1;
    const end = world.readers(4);
    await world.advance(10_000);
    expect(world.cold.rate).toBe(4 * MiB);
    const before = world.done;
    await world.advance(10_000);
    expect(world.done - before).toBeGreaterThanOrEqual(38);
    expect(world.done - before).toBeLessThanOrEqual(42);
    expect(world.held.value).toBeGreaterThan(10);
    await end();
  });

  it('get twice the append rate on a saturated node, evenly spread over time', async () => {
    const world = new World();
    world.busy = 1;
    world.appendedPerSecond = 20 * MiB;
    const end = world.readers(4);
    await world.advance(15_000);
    const perStep: number[] = [];
    for (let step = 0; step < 100; step++) {
      const before = world.started;
      await world.advance(50);
      perStep.push(world.started - before);
    }
    expect(perStep.reduce((sum, count) => sum + count) / 5).toBeCloseTo(40, 0);
    expect(Math.max(...perStep)).toBeLessThanOrEqual(3);
    world.appendedPerSecond = 0;
    await world.advance(10_000);
    expect(world.cold.rate).toBe(4 * MiB);
    await end();
  });

  it('speed up when capacity returns, until they are no longer throttled', async () => {
    const world = new World();
    world.busy = 1;
    const end = world.readers(4);
    await world.advance(10_000);
    expect(world.cold.rate).toBe(4 * MiB);
    world.busy = 0.1;
    await world.advance(3_000);
    expect(world.cold.rate).toBeGreaterThan(40 * MiB);
    await world.advance(10_000);
    expect(world.cold.rate).toBe(Number.POSITIVE_INFINITY);
    await end();
  });

  it('are released as soon as appends stop', async () => {
    const world = new World();
    world.busy = 1;
    const end = world.readers(4);
    await world.advance(10_000);
    world.appending = false;
    const before = world.done;
    await world.advance(3000);
    // takes effect after one second plus one poll
    expect(world.done - before).toBeGreaterThan(500);
    await end();
  });

  it('are charged for the bytes returned, not the bytes requested', async () => {
    const world = new World();
    world.busy = 1;
    let isOver = false;
    const small = Array.from({ length: 2 }, async () => {
      while (!isOver) await world.read(1024, 50 * MiB);
    });
    for (let i = 0; i < 400; i++) {
      world.cold.noteHotWork(world.topic);
      await world.clock.advance(50);
    }
    // each read returns nearly all its credit and releases the next one, at 5 ms each
    expect(world.done).toBeGreaterThan(2000);
    isOver = true;
    world.close();
    await world.clock.advance(1000);
    await Promise.all(small);
  });

  it('are not delayed by reads that hang on another instance', async () => {
    const world = new World();
    world.busy = 1;
    const end = world.readers(4);
    await world.advance(10_000);
    const before = world.done;
    for (let i = 0; i < 50; i++) {
      void world.cold.run(4 * MiB, undefined, () => new Promise<never>(() => {}), 'hanging');
      await world.advance(200);
    }
    expect(world.done - before).toBeGreaterThanOrEqual(38);
    await end();
  });

  it('return the credit of a failed read', async () => {
    const world = new World();
    world.busy = 1;
    const end = world.readers(1);
    await world.advance(10_000);
    expect(world.cold.rate).toBe(4 * MiB);
    let failed = 0;
    let isOver = false;
    const failing = (async () => {
      while (!isOver)
        await world.cold
          .run(4 * MiB, undefined, () => Promise.reject(new Error('no such object')))
          .catch(() => failed++);
    })();
    const before = world.done;
    await world.advance(10_000);
    // the failing reads run one at a time, and the other reader still gets its 4 MiB/s
    expect(failed).toBeGreaterThanOrEqual(30);
    expect(world.done - before).toBeGreaterThanOrEqual(30);
    isOver = true;
    await world.advance(1000);
    await failing;
    await end();
  });

  it('that ran without credit do not slow down later reads', async () => {
    const world = new World();
    world.busy = 1;
    const begun = world.clock.monotonic();
    // many reads proceed without credit because they have waited too long
    const many = Array.from({ length: 30 }, async () => {
      while (world.clock.monotonic() - begun < 60_000) await world.read(4 * MiB);
    });
    await world.advance(80_000);
    await Promise.all(many);
    const before = world.done;
    const end = world.readers(1);
    await world.advance(20_000);
    expect(world.done - before).toBeGreaterThanOrEqual(70);
    await end();
  });

  it('can be aborted while waiting, and then read nothing', async () => {
    const world = new World();
    world.busy = 1;
    const end = world.readers(4);
    await world.advance(10_000);
    const abort = new AbortController();
    const held = Array.from({ length: 5 }, () => world.read(4 * MiB, 4 * MiB, abort.signal));
    const outcomes = Promise.allSettled(held);
    abort.abort();
    const started = world.started;
    expect((await outcomes).map((one) => one.status === 'rejected' && (one.reason as StorageError).code)).toEqual(
      Array(5).fill('ABORTED'),
    );
    expect(world.started).toBe(started);
    await expect(world.read(4 * MiB, 4 * MiB, abort.signal)).rejects.toMatchObject({ code: 'ABORTED' });
    await end();
    expect(world.clock.pending).toBe(0);
  });

  it('wait at most five seconds, in arrival order, and are released when the node closes', async () => {
    const world = new World();
    world.busy = 1;
    const order: number[] = [];
    // saturated and out of credit: from here on, every read has to wait
    for (let i = 0; i < 30; i++) {
      world.cold.noteHotWork(world.topic);
      void world.read(4 * MiB);
      await world.clock.advance(100);
    }
    const many = Array.from({ length: 50 }, (_, i) => world.read(4 * MiB).then(() => order.push(i)));
    const before = world.done;
    for (let i = 0; i < 60; i++) {
      world.cold.noteHotWork(world.topic);
      await world.clock.advance(100);
    }
    expect(world.done - before).toBeGreaterThanOrEqual(50);
    await Promise.all(many);
    expect(order).toEqual(Array.from({ length: 50 }, (_, i) => i));

    const last = world.read(4 * MiB);
    const another = world.read(4 * MiB);
    world.close();
    await world.clock.advance(200);
    await Promise.all([last, another]);
    expect(world.clock.pending).toBe(0);
  });
});

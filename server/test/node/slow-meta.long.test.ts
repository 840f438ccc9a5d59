import { encodeBatch, type Meta, type Shard, systemClock } from '@robustmq/core';
import { expect, test } from 'vitest';
import { withNode } from '../support/node-fixture.ts';

/** Awaits `before` ahead of every call to Meta, and counts the calls. */
function interceptMeta(before: () => Promise<void>): { readonly wrap: (meta: Meta) => Meta; calls: number } {
  const counting = {
    calls: 0,
    wrap: (meta: Meta): Meta => {
      const intercept = async <T>(run: () => Promise<T>): Promise<T> => {
        counting.calls++;
        await before();
        return run();
      };
      return {
        get: (key) => intercept(() => meta.get(key)),
        list: (options) => intercept(() => meta.list(options)),
        commit: (mutation) => intercept(() => meta.commit(mutation)),
        commitEach: (mutations) => intercept(() => meta.commitEach(mutations)),
        watch: (options) => meta.watch(options),
      };
    },
  };
  return counting;
}

const pause = (delayMs: number): Promise<void> => new Promise((resolve) => systemClock.timer(delayMs, resolve));

function batch(i: number): Uint8Array {
  return encodeBatch([{ timestamp: 1, key: null, value: Buffer.from(`${i}:${'x'.repeat(1000)}`) }]);
}

async function readAll(shard: Shard): Promise<number> {
  let at = 0;
  const { committed } = await shard.offsets();
  while (at < committed) at = (await shard.read(at, { maxBytes: 1_000_000 })).next;
  return at;
}

test('produce and fetch continue while Meta is unresponsive', async () => {
  let gate: Promise<void> | undefined;
  let open = (): void => {};
  const meta = interceptMeta(() => gate ?? Promise.resolve());
  await withNode({ world: { wrapMeta: meta.wrap } }, async ({ storage }) => {
    const shard = storage.shard(await storage.createTopic('t'), 0);
    await shard.append([batch(0)]);
    gate = new Promise((resolve) => {
      open = resolve;
    });
    try {
      for (let i = 1; i < 1000; i += 9)
        await Promise.all(Array.from({ length: Math.min(9, 1000 - i) }, (_, of) => shard.append([batch(i + of)])));
      expect(await readAll(shard)).toBe(1000);
    } finally {
      gate = undefined;
      open();
    }
  });
});

test('with 200 ms of Meta latency, appends across many segments keep their order and need few Meta calls', async () => {
  const meta = interceptMeta(() => pause(200));
  const sets = ['defaults.segment.bytes=50000'];
  await withNode({ sets, world: { wrapMeta: meta.wrap } }, async ({ storage }) => {
    const shard = storage.shard(await storage.createTopic('t'), 0);
    await shard.append([batch(0)]);
    const before = meta.calls;
    const appends = Array.from({ length: 1000 }, async (_, i) => {
      await shard.ready(1100);
      return shard.append([batch(i + 1)]);
    });
    await Promise.all(appends);
    expect(await readAll(shard)).toBe(1001);
    const segments = await shard.segments();
    expect(segments.length).toBeGreaterThan(3);
    // a few calls per segment, none per record
    expect(meta.calls - before).toBeLessThan(segments.length * 6 + 20);
  });
});

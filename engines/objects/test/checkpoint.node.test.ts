import { noopMetrics, silentLogger, systemClock } from '@robustmq/core';
import { ENGINE_CONTEXT_DEFAULTS, SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { openObjects } from '../src/open.ts';
import { batch } from './batches.ts';
import { backendOf } from './support/backend.ts';
import { Bucket } from './support/bucket.ts';
import { MemoryStore } from './support/memory-store.ts';
import { settingsOf } from './support/settings.ts';

const ID = 'orders-0-1';

/** Two nodes sharing a bucket and Meta. `writer` belongs to the first node and has one append. */
async function world() {
  const random = new SeededRandom(1);
  const meta = new MemoryMeta();
  const bucket = new Bucket({ clock: systemClock, random });
  const open = async (node) => {
    const engine = await openObjects(
      {
        ...ENGINE_CONTEXT_DEFAULTS,
        instance: 'cold',
        node,
        dir: '/nowhere',
        clock: systemClock,
        random,
        meta,
        logger: silentLogger,
        metrics: noopMetrics,
        health: () => {},
        usage: () => {},
        config: settingsOf({ flushIntervalMs: 1, idleFlushMs: 1 }),
        signal: new AbortController().signal,
      },
      backendOf(new MemoryStore({ bucket, clock: systemClock, random })),
    );
    onTestFinished(() => engine.close());
    return engine;
  };
  const [first, second] = [await open(1), await open(2)];
  const writer = await first.create(ID, { base: 0, epoch: 1, config: {}, state: new Uint8Array(0) });
  await writer.append([batch({ base: 0 })], { base: 0 });
  const kept = async () => (await meta.list({ prefix: 'c/' })).entries.length;
  return { first, second, writer, kept };
}

test('recovery returns the newest checkpoint and removes it', async () => {
  const { second, writer, kept } = await world();
  await writer.checkpoint({ at: 0, state: Buffer.from('older') });
  await writer.checkpoint({ at: 1, state: Buffer.from('newest') });
  await writer.append([batch({ base: 1 })], { base: 1 });
  expect(await second.recover(ID, { epoch: 2 })).toEqual({
    end: 2,
    checkpoint: { at: 1, state: Buffer.from('newest') },
  });
  expect(await kept()).toBe(0);
  await expect(writer.checkpoint({ at: 2, state: Buffer.from('late') })).rejects.toMatchObject({ code: 'FENCED' });
  expect(await kept()).toBe(0);
});

test.each(['seal', 'delete'])('a checkpoint is removed on %s', async (how) => {
  const { first, writer, kept } = await world();
  await writer.checkpoint({ at: 1, state: Buffer.from('newest') });
  expect(await kept()).toBe(1);
  await (how === 'seal' ? writer.seal() : first.delete(ID));
  expect(await kept()).toBe(0);
});

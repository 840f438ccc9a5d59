import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeRecords, forEachBatch, StorageError } from '@robustmq/core';
import { archivedBatches } from '@robustmq/core/internal/archive';
import type { EngineInstance } from '@robustmq/core/internal/engine';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { ShelfWorld } from './shelf-world.ts';

let world: ShelfWorld;
afterEach(async () => await world.remove());

const waitForManifestRange = async (from: number, to: number): Promise<void> =>
  vi.waitFor(
    async () => {
      const shard = (await world.manifest()).topics[0]?.shards[0];
      expect([shard?.logStart, shard?.segments.at(-1)?.end]).toEqual([from, to]);
    },
    { timeout: 15_000, interval: 20 },
  );

describe('Manifests', () => {
  it('list the archived segments, so every record can be read from the store alone', async () => {
    world = await ShelfWorld.open();
    await world.fill(0, 5);
    await waitForManifestRange(0, 5);
    const manifest = await world.manifest();
    expect(manifest).toMatchObject({ cluster: 'cluster-1', instance: 'cold' });
    expect(manifest.topics).toMatchObject([{ name: 't', shardCount: 1, settings: { engine: 'hot' } }]);
    await world.stop();
    const reader = await world.archive();
    const found: string[] = [];
    for await (const chunk of archivedBatches(reader, manifest.topics[0]?.shards[0]?.segments ?? [], 1))
      forEachBatch(chunk, (header, at) => {
        for (const { offset, value } of decodeRecords(chunk.subarray(at, at + header.bytes)))
          found.push(`${offset}:${Buffer.from(value ?? '')}`);
      });
    expect(found).toEqual(['1:v1', '2:v2', '3:v3', '4:v4']);
  });

  it('are not written again when a node starts and nothing has changed', async () => {
    world = await ShelfWorld.open();
    await world.fill(0, 2);
    await waitForManifestRange(0, 2);
    await world.node?.storage.drain();
    await world.stop();
    const before = await world.manifest();
    let rounds = 0;
    world.wrapMeta = (meta) =>
      new Proxy(meta, {
        get: (target, name) => {
          if (name === 'get')
            return (key: string) => {
              if (key.startsWith('manifests/')) rounds++;
              return target.get(key);
            };
          const member: unknown = Reflect.get(target, name);
          return typeof member === 'function' ? member.bind(target) : member;
        },
      });
    await world.start();
    await world.shard();
    await expect.poll(() => rounds).toBeGreaterThan(0);
    await world.node?.storage.drain();
    expect((await world.manifest()).number).toBe(before.number);
  });

  it('are written when a node drains and something has changed', async () => {
    world = await ShelfWorld.open();
    await world.fill(0, 3);
    await waitForManifestRange(0, 3);
    const shard = await world.shard();
    await shard.trim(2);
    await world.node?.storage.drain();
    expect((await world.manifest()).topics[0]?.shards[0]?.logStart).toBe(2);
  });

  it('are pruned to a small number', async () => {
    world = await ShelfWorld.open();
    for (let i = 0; i < 14; i++) {
      await world.fill(i, 1);
      await waitForManifestRange(0, i + 1);
    }
    const { number } = await world.manifest();
    expect(number).toBeGreaterThanOrEqual(14);
    const [cluster = ''] = await readdir(world.path);
    // there may be one extra until the older ones are deleted
    expect((await readdir(join(world.path, cluster, 'manifest'))).length).toBeLessThanOrEqual(11);
  });

  it('drop a deleted topic before its segments are deleted', async () => {
    const deletions: string[][] = [];
    world = await ShelfWorld.open((opened) => {
      opened.wrapCold = watchDeletes(async (id) => void deletions.push([id, ...(await listedIds(opened))]));
    });
    await world.fill(0, 3);
    await waitForManifestRange(0, 3);
    await world.node?.storage.deleteTopic('t');
    await vi.waitFor(() => expect(deletions.length).toBeGreaterThan(0), { timeout: 15_000 });
    for (const [id, ...listed] of deletions) expect(listed).not.toContain(id);
  });
});

/**
 * Checks two invariants: a manifest that a reader may take for the newest never lists a deleted segment, and a manifest
 * number is never reused for different content.
 */
it.each([1, 2, 3, 4, 5, 6])(
  'seed %i: no manifest lists a deleted segment, despite random failures',
  { timeout: 60_000 },
  async (seed) => {
    const random = new SeededRandom(seed);
    const problems: string[] = [];
    const put = new Map<number, string>();
    world = await ShelfWorld.open((opened) => {
      opened.wrapCold = (cold) => {
        const watched = watchDeletes(async (id) => {
          if ((await listedIds(opened)).includes(id))
            problems.push(`${id} was deleted while the manifest still lists it`);
        })(cold);
        return withFlakyManifests(watched, random, put, problems);
      };
    });
    let next = 0;
    let trimmed = 0;
    for (let step = 0; step < 40; step++) {
      const chance = random.next();
      if (chance < 0.55) {
        await world.fill(next++, 1);
      } else if (chance < 0.7) {
        const shard = await world.shard();
        trimmed = Math.min(next, trimmed + 1);
        await shard.trim(trimmed);
      } else if (chance < 0.8) {
        await world.stop();
        await world.start();
        await (await world.shard()).offsets(); // otherwise the shard gets no maintenance for minutes
      } else {
        if (trimmed < next) await waitForManifestRange(trimmed, next);
      }
    }
    await world.fill(next, 1);
    await waitForManifestRange(trimmed, next + 1);
    expect(problems).toEqual([]);
    expect(await world.read()).toEqual(
      Array.from({ length: next + 1 - trimmed }, (_, i) => `${trimmed + i}:v${trimmed + i}`),
    );
  },
);

async function listedIds(from: ShelfWorld): Promise<string[]> {
  try {
    const { topics } = await from.manifest();
    return topics.flatMap(({ shards }) => shards.flatMap(({ segments }) => segments.map(({ id }) => id)));
  } catch {
    return []; // no manifest yet
  }
}

function watchDeletes(onDelete: (id: string) => Promise<void>): (instance: EngineInstance) => EngineInstance {
  return (instance) => {
    const before = instance.engine.delete.bind(instance.engine);
    instance.engine.delete = async (id) => {
      await onDelete(id);
      await before(id);
    };
    return instance;
  };
}

/** Makes manifest writes fail at random, before or after they take effect. */
function withFlakyManifests(
  instance: EngineInstance,
  random: SeededRandom,
  put: Map<number, string>,
  problems: string[],
): EngineInstance {
  const { shelf } = instance.engine;
  if (shelf === undefined) throw new Error('the engine has no shelf');
  const unavailableError = (): StorageError => new StorageError('STORE_UNAVAILABLE', 'the store does not answer');
  const flakyShelf = {
    place: (id: string) => (random.next() < 0.05 ? Promise.reject(unavailableError()) : shelf.place(id)),
    putManifest: async (number: number, bytes: Uint8Array) => {
      const chance = random.next();
      if (chance < 0.15) throw unavailableError();
      const text = Buffer.from(bytes).toString();
      if (put.has(number) && put.get(number) !== text) problems.push(`number ${number} was used twice`);
      put.set(number, text);
      await shelf.putManifest(number, bytes);
      if (chance < 0.3) throw unavailableError();
    },
    deleteManifest: (number: number) =>
      random.next() < 0.1 ? Promise.reject(unavailableError()) : shelf.deleteManifest(number),
  };
  const engine = new Proxy(instance.engine, {
    get: (target, name) => {
      if (name === 'shelf') return flakyShelf;
      const member: unknown = Reflect.get(target, name);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
  return new Proxy(instance, { get: (target, name) => (name === 'engine' ? engine : Reflect.get(target, name)) });
}

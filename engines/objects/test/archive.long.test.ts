import {
  type ArchiveReader,
  type Clock,
  type EngineContext,
  type EngineHealth,
  forEachBatch,
  type Meta,
  noopMetrics,
  type Random,
  type StorageEngine,
  silentLogger,
  systemClock,
} from '@robustmq/core';
import { type ArchiveManifest, verifyArchive } from '@robustmq/core/internal/archive';
import { ENGINE_CONTEXT_DEFAULTS, SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, it } from 'vitest';
import { openObjectArchive } from '../src/archive.ts';
import { openObjects } from '../src/open.ts';
import { batch } from './batches.ts';
import { backendOf } from './support/backend.ts';
import { Bucket } from './support/bucket.ts';
import { NO_FAULTS, type RequestOutcome } from './support/fault-profile.ts';
import { MemoryStore, type MemoryStoreOptions } from './support/memory-store.ts';
import { settingsOf } from './support/settings.ts';

const random = new SeededRandom(1);
const config = settingsOf({ prefix: 'here/' });

type StoreOverrides = Pick<MemoryStoreOptions, 'interfere' | 'weather' | 'requestTimeoutMs'>;

function storeOn(bucket: Bucket, overrides: StoreOverrides = {}): MemoryStore {
  return new MemoryStore({ bucket, clock: systemClock, random: new SeededRandom(2), ...overrides });
}

function open(bucket: Bucket, meta: Meta, overrides: Partial<EngineContext> = {}): Promise<StorageEngine> {
  const ctx: EngineContext<typeof config> = {
    ...ENGINE_CONTEXT_DEFAULTS,
    instance: 'cold',
    node: 1,
    dir: '/nowhere',
    fs: undefined as never, // the engine uses no files
    lock: () => Promise.reject(new Error('no files')),
    clock: systemClock,
    random,
    logger: silentLogger,
    metrics: noopMetrics,
    meta,
    health: () => {},
    usage: () => {},
    signal: new AbortController().signal,
    ...overrides,
    config,
  };
  return openObjects(ctx, backendOf(storeOn(bucket)));
}

function archiveOf(
  bucket: Bucket,
  cluster?: string,
  overrides: StoreOverrides = {},
  patienceMs = 0,
): Promise<ArchiveReader> {
  const ctx = {
    config: { ...config, patienceMs },
    clock: systemClock,
    random,
    logger: silentLogger,
    signal: new AbortController().signal,
  };
  return openObjectArchive(
    { ...ctx, ...(cluster === undefined ? {} : { cluster }) },
    backendOf(storeOn(bucket, overrides)),
  );
}

async function* chunksFrom(base: number, count: number): AsyncGenerator<Uint8Array> {
  for (let i = 0; i < count; i++) yield batch({ base: base + i });
}

async function offsetsIn(engine: Pick<StorageEngine, 'openReader'>, id: string): Promise<number[]> {
  const reader = await engine.openReader(id);
  const { base, end } = reader.offsets();
  const found: number[] = [];
  for (let at = base; at < end;) {
    const { bytes, next } = await reader.read(at, { maxBytes: 300 });
    forEachBatch(bytes, ({ baseOffset }) => void found.push(baseOffset));
    at = next;
  }
  await reader.close();
  return found;
}

/** Stores two small segments in one shared object, and returns their manifest entries. */
async function openWithSegments(bucket: Bucket, meta: Meta = new MemoryMeta(), overrides: Partial<EngineContext> = {}) {
  const engine = await open(bucket, meta, overrides);
  const { shelf } = engine;
  if (shelf === undefined) throw new Error('the engine has no shelf');
  const options = { epoch: 3, state: new Uint8Array(2) };
  const results = await Promise.all(
    [0, 10].map((base) =>
      engine.ingest(`seg-${base}`, { ...options, base, end: base + 10, uid: `u${base}` }, chunksFrom(base, 10)),
    ),
  );
  const segments = await Promise.all(
    [0, 10].map(async (base, i) => ({
      id: `seg-${base}`,
      base,
      end: base + 10,
      epoch: 3,
      bytes: results[i]?.bytes ?? 0,
      crc: results[i]?.crc ?? 0,
      // round-tripped through JSON, as in a manifest
      place: JSON.parse(JSON.stringify(await shelf.place(`seg-${base}`))),
    })),
  );
  return { engine, shelf, segments };
}

it('reads manifests and segments from the bucket alone', async () => {
  const bucket = new Bucket({ clock: systemClock, random });
  const { engine, shelf, segments } = await openWithSegments(bucket);
  // manifest 2 is put twice, as after a lost response
  for (const number of [1, 2, 2, 11]) await shelf.putManifest(number, Buffer.from(`manifest ${number}`));
  await expect(shelf.putManifest(2, Buffer.from('another'))).rejects.toMatchObject({ code: 'SEGMENT_EXISTS' });
  await shelf.deleteManifest(1);
  await engine.close();
  const archive = await archiveOf(bucket);
  expect(archive.cluster).toBe(engine.incarnation);
  expect(await archive.manifests({ limit: 10 })).toEqual([2, 11]);
  expect(await archive.manifests({ after: 2, limit: 10 })).toEqual([11]);
  expect(Buffer.from(await archive.readManifest(11)).toString()).toBe('manifest 11');
  for (const { place, base } of segments)
    expect(await offsetsIn({ openReader: () => archive.openReader(place) }, '')).toEqual(
      Array.from({ length: 10 }, (_, i) => base + i),
    );
  const names: string[] = [];
  for await (const { name, bytes, putAt } of archive.objects()) {
    names.push(name);
    expect(bytes).toBeGreaterThan(0);
    expect(putAt).toBeGreaterThan(0);
  }
  expect(new Set(names)).toEqual(new Set(segments.map(({ place }) => archive.objectOf(place))));
  await expect(archive.readManifest(5)).rejects.toMatchObject({ code: 'IO_ERROR' });
  await expect(archive.openReader({ ...segments[0]?.place, object: '0000/seg/gone' })).rejects.toMatchObject({
    code: 'SEGMENT_LOST',
  });
  await expect(archive.openReader({ object: 7 })).rejects.toMatchObject({ code: 'CORRUPT' });
  await archive.close();
});

it('adopts segments into a new Meta idempotently, and deletes their object when they are dropped', async () => {
  const bucket = new Bucket({ clock: systemClock, random });
  const { engine, segments } = await openWithSegments(bucket);
  await engine.close();
  const archive = await archiveOf(bucket);
  const meta = new MemoryMeta();
  expect(await archive.adopt(meta, segments.slice(0, 1))).toEqual({ incarnation: engine.incarnation });
  await archive.adopt(meta, segments);
  const restored = await open(bucket, meta);
  expect(restored.incarnation).toBe(engine.incarnation);
  expect(await restored.list({ prefix: '', limit: 10 })).toEqual(['seg-0', 'seg-10']);
  expect(await offsetsIn(restored, 'seg-10')).toEqual(Array.from({ length: 10 }, (_, i) => 10 + i));
  expect(await restored.shelf?.place('seg-0')).toEqual(segments[0]?.place);
  // they share an object, which is deleted with the last of them
  const namesLeft = async (): Promise<string[]> => {
    await restored.maintain?.({ requestBudget: 100, signal: new AbortController().signal });
    const names: string[] = [];
    for await (const { name } of archive.objects()) names.push(name);
    return names;
  };
  expect(await namesLeft()).toHaveLength(1);
  await restored.delete('seg-0');
  expect(await namesLeft()).toHaveLength(1);
  expect(await offsetsIn(restored, 'seg-10')).toHaveLength(10);
  await restored.delete('seg-10');
  expect(await namesLeft()).toEqual([]);
  await restored.close();
  const other = new MemoryMeta();
  await (await open(new Bucket({ clock: systemClock, random }), other)).close();
  await expect(archive.adopt(other, segments)).rejects.toMatchObject({ code: 'INSTANCE_CHANGED' });
  await archive.close();
});

it('fences the original cluster after a restore, so that it no longer writes or deletes in the archive', async () => {
  const bucket = new Bucket({ clock: systemClock, random });
  const before = new MemoryMeta();
  let slept = 0;
  const clock: Clock = { ...systemClock, wall: () => systemClock.wall() + slept };
  const health: EngineHealth[] = [];
  const {
    engine: old,
    shelf,
    segments,
  } = await openWithSegments(bucket, before, { clock, health: (now) => health.push(now) });
  const writer = await old.create('open', { base: 0, epoch: 1, config: {}, state: new Uint8Array(0) });
  const archive = await archiveOf(bucket);
  const meta = new MemoryMeta();
  await archive.adopt(meta, []);
  await archive.adopt(meta, segments);
  await archive.close();
  const kept = new Set(bucket.objects.keys());
  // a cluster that has not noticed the restore must check before it deletes
  slept = 11_000;
  await old.delete('seg-0');
  await old.delete('seg-10');
  await old.maintain?.({ requestBudget: 100, signal: new AbortController().signal });
  expect(new Set(bucket.objects.keys())).toEqual(kept);
  const refused = { code: 'INSTANCE_CHANGED', message: expect.stringMatching(/restored it at 20.*nothing is written/) };
  await expect(shelf.deleteManifest(1)).rejects.toMatchObject(refused);
  await expect(shelf.putManifest(1, Buffer.from('x'))).rejects.toMatchObject(refused);
  await expect(old.delete('open')).rejects.toMatchObject(refused);
  await expect(writer.append([batch({ base: 0 })], { base: 0 })).rejects.toMatchObject(refused);
  await expect(old.create('b', { base: 0, epoch: 1, config: {}, state: new Uint8Array(0) })).rejects.toMatchObject(
    refused,
  );
  expect(health.at(-1)).toMatchObject({ status: 'failed', detail: expect.stringContaining('archive restore') });
  await old.close();
  await expect(open(bucket, before)).rejects.toMatchObject(refused);
  const restored = await open(bucket, meta);
  expect(await offsetsIn(restored, 'seg-10')).toHaveLength(10);
  await restored.close();
});

it('requires a cluster ID when there are several, and fails when there is none', async () => {
  const bucket = new Bucket({ clock: systemClock, random });
  await expect(archiveOf(bucket)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  const first = await openWithSegments(bucket);
  await first.engine.close();
  const second = await openWithSegments(bucket);
  await second.engine.close();
  await expect(archiveOf(bucket)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    hint: expect.stringContaining(first.engine.incarnation),
  });
  const archive = await archiveOf(bucket, second.engine.incarnation);
  expect(archive.cluster).toBe(second.engine.incarnation);
  await archive.close();
});

describe('In a bucket with many unrelated keys', () => {
  const CLUSTER = 'ffffffff-0000-4000-8000-000000000000';
  const shared = (names: Iterable<string>): Bucket => {
    const bucket = new Bucket({ clock: systemClock, random });
    for (const name of names) bucket.put(`here/${name}`, Buffer.alloc(1), 'u');
    return bucket;
  };
  function* numbered(from: number, to: number, name: (number: string) => string): Generator<string> {
    for (let i = from; i < to; i++) yield name(String(i).padStart(6, '0'));
  }

  it.each([
    ['folders', (number: string) => `${number}/of-others`],
    ['objects', (number: string) => number],
    ['non-ASCII names', (number: string) => `\u{1F600}\uFF5E${number}/of-others`],
  ])('finds the only cluster after thousands of %s', async (_, name) => {
    const bucket = shared([...numbered(0, 2500, name), `${CLUSTER}/medium`, 'z/of-others']);
    const archive = await archiveOf(bucket);
    expect(archive.cluster).toBe(CLUSTER);
    await archive.close();
  });

  it('finds two clusters that are pages apart', async () => {
    const first = CLUSTER.replaceAll('f', '0');
    const between = numbered(0, 1500, (number) => `1${number}/of-others`);
    await expect(archiveOf(shared([`${first}/medium`, ...between, `${CLUSTER}/medium`]))).rejects.toMatchObject({
      message: expect.stringContaining('2 clusters'),
      hint: expect.stringMatching(new RegExp(`${first}.*${CLUSTER}`)),
    });
  });

  it('reports an incomplete search instead of claiming that there is no cluster', async () => {
    const bucket = shared([`${CLUSTER.replaceAll('f', '0')}/medium`]);
    // an endless bucket: each page ends with a higher key than the previous one
    let pages = 0;
    const list = bucket.list.bind(bucket);
    bucket.list = (options) => {
      pages++;
      return {
        ...list({ ...options, after: '' }),
        objects: [{ key: `here/${pages + 1e6}`, bytes: 1, putAt: 1 }],
        more: true,
      };
    };
    await expect(archiveOf(bucket)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('more names under this prefix than the search for clusters covers'),
      hint: expect.stringContaining('--cluster'),
    });
    expect(pages).toBe(50);
  });
});

describe('On a store whose LIST fails or is slow', () => {
  const ORPHANS = 2500;

  /** An archive with three pages of orphan objects, and a manifest to verify it against. */
  async function archiveWithOrphans() {
    const bucket = new Bucket({ clock: systemClock, random });
    const { engine, segments } = await openWithSegments(bucket);
    await engine.close();
    const root = `here/${engine.incarnation}`;
    for (let i = 0; i < ORPHANS; i++)
      bucket.put(`${root}/00ab/seg/${String(i).padStart(5, '0')}`, Buffer.alloc(1), 'u');
    const shards = [{ shard: 0, segments: [] as typeof segments }];
    const manifest = { topics: [{ name: 't', shards }], writtenAt: systemClock.wall() } as unknown as ArchiveManifest;
    return { bucket, manifest };
  }

  async function findOrphans(archive: ArchiveReader, manifest: ArchiveManifest): Promise<string[]> {
    const found: string[] = [];
    for await (const finding of verifyArchive(archive, manifest))
      if (finding.kind === 'unlisted') found.push(finding.object.name);
    return found;
  }

  /** Applies the given outcomes, in order, to the LIST requests from this page on. */
  function failFromPage(page: number, fates: readonly RequestOutcome[]): Pick<MemoryStoreOptions, 'interfere'> {
    const left = [...fates];
    let pages = 0;
    return {
      interfere: (request, key) => {
        if (request !== 'LIST' || key === config.prefix) return undefined;
        return ++pages < page ? undefined : left.shift();
      },
    };
  }
  const SERVER_ERROR: RequestOutcome = { kind: 'answered', trouble: 'server', applied: false };

  it('verify resumes in the middle of a listing, and reports each object once', async () => {
    const { bucket, manifest } = await archiveWithOrphans();
    const archive = await archiveOf(bucket, undefined, failFromPage(2, [SERVER_ERROR, SERVER_ERROR]), 60_000);
    const found = await findOrphans(archive, manifest);
    expect(new Set(found).size).toBe(found.length);
    expect(found.filter((name) => name.startsWith('00ab/'))).toHaveLength(ORPHANS);
    await archive.close();
  });

  it("verify fails with the store's error on a lasting failure, instead of reporting completion", async () => {
    const { bucket, manifest } = await archiveWithOrphans();
    const archive = await archiveOf(bucket, undefined, failFromPage(2, Array(1000).fill(SERVER_ERROR)));
    await expect(findOrphans(archive, manifest)).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
    await archive.close();
  });

  it('verify waits for slow pages', async () => {
    const { bucket, manifest } = await archiveWithOrphans();
    const archive = await archiveOf(bucket, undefined, { weather: { ...NO_FAULTS, delayMs: 200 } }, 60_000);
    expect((await findOrphans(archive, manifest)).filter((name) => name.startsWith('00ab/'))).toHaveLength(ORPHANS);
    await archive.close();
  });

  it('verify retries a page that never arrived', async () => {
    const { bucket, manifest } = await archiveWithOrphans();
    const overrides = { ...failFromPage(3, [{ kind: 'lost', silent: true }]), requestTimeoutMs: 50 };
    const archive = await archiveOf(bucket, undefined, overrides, 60_000);
    expect((await findOrphans(archive, manifest)).filter((name) => name.startsWith('00ab/'))).toHaveLength(ORPHANS);
    await archive.close();
  });
});

describe('On a store whose LIST lags', () => {
  /** A bucket whose listings show only objects put before the last `settle`. */
  function bucketWithLaggingList(): { readonly bucket: Bucket; settle(): void } {
    let now = 0;
    const clock: Clock = { ...systemClock, monotonic: () => now };
    const slowest: Random = { next: () => 1, uuid: () => random.uuid() };
    return { bucket: new Bucket({ clock, random: slowest, staleListMs: 1 }), settle: () => void now++ };
  }

  async function archiveWithManifests(
    listed: readonly number[],
    unlisted: readonly number[],
    gone: readonly number[] = [],
  ) {
    const { bucket, settle } = bucketWithLaggingList();
    const { engine, shelf } = await openWithSegments(bucket);
    for (const number of listed) await shelf.putManifest(number, Buffer.from(`manifest ${number}`));
    settle();
    for (const number of unlisted) await shelf.putManifest(number, Buffer.from(`manifest ${number}`));
    for (const number of gone) await shelf.deleteManifest(number);
    await engine.close();
    return await archiveOf(bucket);
  }

  it.each([
    ['the next manifests', [1, 2], [3, 4], [1, 2, 3, 4]],
    ['a manifest after a gap of unused numbers', [1, 2], [258], [1, 2, 258]],
    ['manifests after successive gaps', [1], [200, 400], [1, 200, 400]],
    ['the first manifests', [], [2, 3], [2, 3]],
  ])('finds %s', async (_, listed, unlisted, all) => {
    const archive = await archiveWithManifests(listed, unlisted);
    expect(await archive.manifests({ limit: 1000 })).toEqual(all);
    expect(await archive.manifests({ after: all[0] ?? 0, limit: 1 })).toEqual(all.slice(1, 2));
    await archive.close();
  });

  it('finds the newest manifest when all listed ones are deleted', async () => {
    const archive = await archiveWithManifests([1, 2, 3], [20, 21], [1, 2, 3]);
    expect((await archive.manifests({ limit: 1000 })).at(-1)).toBe(21);
    await expect(archive.readManifest(3)).rejects.toMatchObject({ hint: expect.stringContaining('--manifests') });
    await archive.close();
  });

  it('relies on the listing if HEAD is denied for missing objects', async () => {
    const { bucket, settle } = bucketWithLaggingList();
    const { engine, shelf } = await openWithSegments(bucket);
    await shelf.putManifest(1, Buffer.from('manifest 1'));
    settle();
    await engine.close();
    const archive = await archiveOf(bucket, undefined, {
      interfere: (request, key) =>
        request === 'HEAD' && !bucket.objects.has(key)
          ? { kind: 'answered', trouble: 'denied', applied: false }
          : undefined,
    });
    expect(await archive.manifests({ limit: 1000 })).toEqual([1]);
    expect(Buffer.from(await archive.readManifest(1)).toString()).toBe('manifest 1');
    await archive.close();
  });

  it('stops probing after 256 consecutive missing numbers', async () => {
    const archive = await archiveWithManifests([1], [2000]);
    expect(await archive.manifests({ limit: 1000 })).toEqual([1]);
    await archive.close();
  });
});

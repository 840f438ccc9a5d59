import { readdir, readFile, rm, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type ArchiveReader, type Meta, StorageError, systemClock, systemRandom } from '@robustmq/core';
import {
  type OrphanObject,
  type RestoreReport,
  refuseHalfRestored,
  restoreArchive,
  verifyArchive,
} from '@robustmq/core/internal/archive';
import { isRetentionWritten } from '@robustmq/core/internal/settings';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { Finding } from '../../src/archive/verify.ts';
import { valueAt } from '../../src/settings/settings.ts';
import { batch, DEFAULTS } from '../storage/harness.ts';
import { SHELF_ENGINES, ShelfWorld } from './shelf-world.ts';

const WEEK = 7 * 86_400_000;

let world: ShelfWorld;
afterEach(async () => await world.remove());

/** Starts a node on which offsets 0 to 6 of topic `t` are archived and listed in the newest manifest. */
async function openArchivedWorld(): Promise<ShelfWorld> {
  world = await ShelfWorld.open();
  await world.fill(0, 6);
  await vi.waitFor(async () => expect((await world.listed()).at(-1)).toMatch(/-6$/), { timeout: 15_000 });
  return world;
}

async function restore(
  meta: Meta,
  readerOverrides: Partial<ArchiveReader> = {},
  stray: (object: OrphanObject) => void = () => {},
): Promise<RestoreReport> {
  const reader = { ...(await world.archive()), ...readerOverrides };
  const options = { clock: systemClock, random: systemRandom, engines: SHELF_ENGINES, defaultEngine: 'hot' };
  return restoreArchive({ ...options, meta, reader, stray, manifest: await world.manifest(), instance: 'cold' });
}

const values = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, i) => `${from + i}:v${from + i}`);

describe('A restore', () => {
  it('serves all archived records and continues above any offset that may have been assigned', async () => {
    await openArchivedWorld();
    const before = await (await world.shard()).offsets();
    await world.loseAllButArchive();
    const report = await restore(world.meta);
    const [shard] = report.topics[0]?.shards ?? [];
    expect(shard).toMatchObject({ logStart: 0, holes: [{ base: 6 }] });
    await world.start();
    expect(await world.read()).toEqual(values(0, 6));
    const { base } = await (await world.shard()).append([batch(['after'])]);
    expect(base).toBe(shard?.next);
    expect(base).toBeGreaterThan(2 ** 20);
    expect((await (await world.shard()).offsets()).epoch).toBeGreaterThan(before.epoch + 1000);
    expect(await world.read()).toEqual([...values(0, 6), `${base}:after`]);
  });

  it.each([
    ['the topic', { ms: WEEK }, true],
    ['the defaults', { ms: null }, false],
  ])('keeps seven days of %s (%j) as they were, and later takes written ones', async (_, retention, isWritten) => {
    await openArchivedWorld();
    const { storage } = world.node;
    storage.setPolicy({
      ...storage.policy,
      defaults: { ...storage.policy.defaults, retention: { ms: WEEK, bytes: -1 } },
    });
    await storage.alterTopic('t', { retention });
    await vi.waitFor(async () => expect((await world.manifest()).topics[0].settings.retention.ms).toBe(WEEK), {
      timeout: 15_000,
    });
    await world.loseAllButArchive();
    await restore(world.meta);
    await world.start();
    const topic = world.node.storage.topic('t');
    expect([topic.settings.retention.ms, isRetentionWritten(topic)]).toEqual([WEEK, isWritten]);
    expect(isRetentionWritten(await world.node.storage.alterTopic('t', { retention: { ms: WEEK } }))).toBe(true);
  });

  it.each([
    [7, false],
    [3, true],
  ])('keeps %i days from a manifest without origins, which count as written: %s', async (days, isWritten) => {
    await openArchivedWorld();
    await world.loseAllButArchive();
    const manifest = await world.manifest();
    const ms = days * 86_400_000;
    manifest.topics[0].settings.retention.ms = ms;
    delete manifest.topics[0].annotations;
    const target = { meta: world.meta, engines: SHELF_ENGINES, defaultEngine: 'hot' };
    const source = { reader: await world.archive(), manifest, instance: 'cold' };
    await restoreArchive({ ...target, ...source, clock: systemClock, random: systemRandom });
    await world.start();
    const topic = world.node.storage.topic('t');
    expect([topic.settings.retention.ms, isRetentionWritten(topic)]).toEqual([ms, isWritten]);
  });

  it('keeps records that are past the built-in retention, because their readers have yet to return', async () => {
    await openArchivedWorld();
    await world.loseAllButArchive();
    const manifest = await world.manifest();
    const [topic] = manifest.topics;
    topic.settings.retention.ms = 7 * 86_400_000;
    for (const segment of topic.shards[0].segments) segment.appendMaxTs -= 9 * 86_400_000;
    const target = { meta: world.meta, engines: SHELF_ENGINES, defaultEngine: 'hot' };
    const source = { reader: await world.archive(), manifest, instance: 'cold' };
    await restoreArchive({ ...target, ...source, clock: systemClock, random: systemRandom });
    await world.start();
    const shard = await world.shard();
    const waits = async () => (await shard.segments()).flatMap(({ waitsFor = [] }) => waitsFor);
    await expect.poll(waits).toContain('readers that have yet to return');
    expect(await world.read()).toEqual(values(0, 6));
  });

  it.each([
    ['journal', 'default'],
    ['another', 'topic'],
  ])('takes the engine of a topic from the missing instance %s from the %s', async (engine, origin) => {
    await openArchivedWorld();
    await world.loseAllButArchive();
    const manifest = await world.manifest();
    manifest.topics[0].settings.engine = engine;
    const policy = { rules: [], defaults: { ...DEFAULTS, engine: 'hot' }, autoCreate: true };
    const target = { meta: world.meta, policy, engines: SHELF_ENGINES, defaultEngine: 'hot' };
    const source = { reader: await world.archive(), manifest, instance: 'cold' };
    await restoreArchive({ ...target, ...source, clock: systemClock, random: systemRandom });
    await world.start();
    expect(world.node.storage.topic('t')).toMatchObject({ settings: { engine: 'hot' }, origins: { engine: origin } });
  });

  it.each([
    ['maxMessageBytes', { maxMessageBytes: 2 ** 30 }, 2 ** 30, SHELF_ENGINES.get('cold').capabilities.maxBatchBytes],
    ['table.to', { table: { to: 'hot' } }, 'hot', 'none'],
  ])('changes and reports a value of %s that the instances do not support', async (setting, archived, was, now) => {
    await openArchivedWorld();
    await world.loseAllButArchive();
    const manifest = await world.manifest();
    Object.assign(manifest.topics[0].settings, archived);
    const target = { meta: world.meta, engines: SHELF_ENGINES, defaultEngine: 'hot' };
    const source = { reader: await world.archive(), manifest, instance: 'cold' };
    const { topics } = await restoreArchive({ ...target, ...source, clock: systemClock, random: systemRandom });
    await world.start();
    // a change validates all settings, and the table's store if it names the table
    const { settings } = await world.node.storage.alterTopic('t', { table: { every: 60_000 } });
    expect(valueAt(settings, setting)).toBe(now);
    expect(topics[0].changed).toEqual([{ setting, was, now }]);
  });

  it('keeps the archived topic settings regardless of the new rules', async () => {
    await openArchivedWorld();
    await world.node?.storage.alterTopic('t', { retention: { ms: 1_000_000_000 } });
    await world.node?.storage.drain();
    await world.loseAllButArchive();
    await restore(world.meta);
    await world.start();
    const topic = world.node?.storage.topic('t');
    expect(topic?.settings).toMatchObject({ engine: 'hot', retention: { ms: 1_000_000_000 }, archive: { to: 'cold' } });
    expect(topic?.origins).toMatchObject({ 'retention.ms': 'topic', 'archive.to': 'topic' });
  });

  it('never reuses a segment id, and archiving continues', async () => {
    await openArchivedWorld();
    await world.loseAllButArchive();
    const { number, topics } = await world.manifest();
    const before = new Set(topics[0]?.shards[0]?.segments.map(({ id }) => id));
    await restore(world.meta);
    await world.start();
    await vi.waitFor(async () => expect((await world.manifest()).number).toBeGreaterThan(number), { timeout: 15_000 });
    expect((await world.manifest()).topics[0]?.shards[0]?.segments.map(({ id }) => id)).toEqual([...before]);
    await world.fill(6, 2);
    await vi.waitFor(
      async () => {
        const segments = (await world.manifest()).topics[0]?.shards[0]?.segments ?? [];
        expect(segments.length).toBeGreaterThan(before.size);
        expect(segments.at(-1)?.base).toBeGreaterThan(2 ** 20);
      },
      { timeout: 15_000 },
    );
  });

  it("stores a new producer's batch, although a producer of the lost cluster is still running", async () => {
    await openArchivedWorld();
    const survivor = await world.node.storage.allocateProducerId();
    await world.loseAllButArchive();
    await restore(world.meta);
    await world.start();
    const shard = await world.shard();
    const { base } = await shard.append([batch(['old'], { id: survivor, sequence: 0 })]);
    await shard.append([batch(['new'], { id: await world.node.storage.allocateProducerId(), sequence: 0 })]);
    expect((await world.read()).slice(6)).toEqual([`${base}:old`, `${base + 1}:new`]);
  });

  it('leaves a gap that later manifests record, so that it does not count as missing records', async () => {
    await openArchivedWorld();
    await world.loseAllButArchive();
    await restore(world.meta);
    await world.start();
    await world.fill(6, 1);
    const newest = async () => (await world.manifest()).topics[0]?.shards[0]?.segments.at(-1);
    await expect.poll(newest, { timeout: 15_000 }).toMatchObject({ gapFrom: 6 });
  });

  it('can be interrupted at any step and repeated; no node starts until it finishes', async () => {
    await openArchivedWorld();
    await world.loseAllButArchive();
    let isDone = false;
    for (let steps = 0; ; steps++) {
      const meta = new MemoryMeta();
      world.meta = meta;
      const died = await restore(crashingAfter(meta, steps)).then(
        () => false,
        () => true,
      );
      if (!died) {
        expect(isDone).toBe(true);
        break;
      }
      // the last step removes the restore marker, which completes the restore
      if (await isHalfRestored(meta)) await restore(meta);
      else isDone = true;
      await refuseHalfRestored(meta);
      await world.start();
      expect(await world.read()).toEqual(values(0, 6));
      await world.loseAllButArchive();
    }
  });

  it('is rejected if the topic already exists', async () => {
    await openArchivedWorld();
    await expect(restore(world.meta)).rejects.toMatchObject({ code: 'TOPIC_EXISTS' });
  });

  it('restores what the manifest lists and reports other objects, flagging those that may be newer', async () => {
    await openArchivedWorld();
    await world.stop();
    const manifest = await world.manifest();
    const files = await segmentFiles();
    const last = manifest.topics[0]?.shards[0]?.segments.at(-1);
    const put = async (name: string, minutesAfter: number): Promise<void> => {
      await writeFile(join(files, name), 'else');
      const at = (manifest.writtenAt + minutesAfter * 60_000) / 1000;
      await utimes(join(files, name), at, at);
    };
    await put('after', 1);
    // the store's clock may differ from the node's
    await put('just-before', -14);
    await put('long-before', -16);
    await world.loseAllButArchive();
    const orphans: OrphanObject[] = [];
    const [shard] = (await restore(world.meta, {}, (object) => void orphans.push(object))).topics[0]?.shards ?? [];
    expect(orphans.map(({ name, isLater }) => [name, isLater]).sort()).toEqual([
      ['seg/after', true],
      ['seg/just-before', true],
      ['seg/long-before', false],
    ]);
    expect(last?.end).toBe(6);
    expect(shard?.holes).toMatchObject([{ base: 6 }]);
  });
});

describe('A restore from a store whose listing lags', () => {
  const emptyListing = { objects: async function* () {} };

  it('serves segments that are not listed yet', async () => {
    await openArchivedWorld();
    await world.loseAllButArchive();
    const report = await restore(world.meta, emptyListing);
    expect(report.topics[0]?.shards[0]?.holes).toMatchObject([{ base: 6 }]);
    await world.start();
    expect(await world.read()).toEqual(values(0, 6));
  });

  it('skips an unlisted segment that cannot be opened', async () => {
    await openArchivedWorld();
    await world.stop();
    const segments = (await world.manifest()).topics[0]?.shards[0]?.segments ?? [];
    const [first] = segments;
    await rm(join(await segmentFiles(), first?.id ?? ''));
    await world.loseAllButArchive();
    const [shard] = (await restore(world.meta, emptyListing)).topics[0]?.shards ?? [];
    expect(shard?.segments).toBe(segments.length - 1);
    expect(shard?.logStart).toBeGreaterThanOrEqual(first?.end ?? 0);
  });

  it('changes nothing if the store is unavailable', async () => {
    await openArchivedWorld();
    await world.loseAllButArchive();
    const storeError = new StorageError('STORE_UNAVAILABLE', 'no answer');
    const openReader = () => Promise.reject(storeError);
    await expect(restore(world.meta, { ...emptyListing, openReader })).rejects.toBe(storeError);
    expect((await restore(world.meta)).topics[0]?.shards[0]?.holes).toMatchObject([{ base: 6 }]);
  });
});

describe('Verifying an archive', () => {
  it('finds no errors in an intact archive', async () => {
    await openArchivedWorld();
    await world.stop();
    const findings = await verifyFindings();
    expect(findings.filter(({ kind }) => kind === 'segment').length).toBeGreaterThan(0);
    expect(findings.filter((finding) => finding.kind === 'segment' && finding.error !== undefined)).toEqual([]);
  });

  it.each([
    ['a flipped bit', (bytes: Buffer) => bytes.with(bytes.length - 3, 0x55 ^ (bytes.at(-3) ?? 0))],
    ['a truncated file', (bytes: Buffer) => bytes.subarray(0, bytes.length - 20)],
  ])('finds %s', async (_, damage) => {
    await openArchivedWorld();
    await world.stop();
    const files = await segmentFiles();
    const [name = ''] = ((await world.manifest()).topics[0]?.shards[0]?.segments ?? []).map(({ id }) => id);
    const file = join(files, name);
    await writeFile(file, damage(await readFile(file)));
    const damaged = (await verifyFindings()).filter(
      (finding) => finding.kind === 'segment' && finding.error !== undefined,
    );
    expect(damaged).toMatchObject([{ segment: { id: name }, error: { code: 'CORRUPT' } }]);
  });

  it('aborts if the store is unavailable, without reporting segments as damaged', async () => {
    await openArchivedWorld();
    const storeError = new StorageError('STORE_UNAVAILABLE', 'no answer');
    const reader = { ...(await world.archive()), openReader: () => Promise.reject(storeError) };
    await expect(verifyArchive(reader, await world.manifest()).next()).rejects.toBe(storeError);
  });

  it('reports a missing segment and objects that no manifest lists', async () => {
    await openArchivedWorld();
    await world.stop();
    const files = await segmentFiles();
    const [id = ''] = ((await world.manifest()).topics[0]?.shards[0]?.segments ?? []).map((segment) => segment.id);
    await writeFile(join(files, 'stray'), await readFile(join(files, id)));
    await rm(join(files, id));
    const findings = await verifyFindings();
    expect(findings.filter((finding) => finding.kind === 'segment' && finding.error !== undefined)).toMatchObject([
      { segment: { id }, error: { code: 'SEGMENT_LOST' } },
    ]);
    expect(findings.filter(({ kind }) => kind === 'unlisted')).toMatchObject([{ object: { name: 'seg/stray' } }]);
  });
});

async function isHalfRestored(meta: Meta): Promise<boolean> {
  try {
    await refuseHalfRestored(meta);
    return false;
  } catch (error) {
    expect(error).toMatchObject({ code: 'RESTORE_UNFINISHED' });
    return true;
  }
}

async function verifyFindings(): Promise<Finding[]> {
  const findings: Finding[] = [];
  for await (const finding of verifyArchive(await world.archive(), await world.manifest())) findings.push(finding);
  return findings;
}

async function segmentFiles(): Promise<string> {
  const [cluster = ''] = await readdir(world.path);
  return join(world.path, cluster, 'seg');
}

/** Accepts `steps` commits. The next one is applied, but the caller gets an error. */
function crashingAfter(meta: Meta, steps: number): Meta {
  let left = steps;
  return {
    get: (key) => meta.get(key),
    list: (options) => meta.list(options),
    watch: (options) => meta.watch(options),
    commitEach: (mutations) => meta.commitEach(mutations),
    commit: async (mutation) => {
      if (left < 0) throw new Error('the process is dead');
      const result = await meta.commit(mutation);
      if (--left < 0) throw new Error('the process is dead');
      return result;
    },
  };
}

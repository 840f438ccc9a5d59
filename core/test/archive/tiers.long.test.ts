import { afterEach, describe, expect, it } from 'vitest';
import { joinTiers } from '../../src/archive/join-tiers.ts';
import { Moves } from '../../src/archive/moves/moves.ts';
import { scheduleOf } from '../../src/archive/moves/tiering.ts';
import { restoredChain } from '../../src/archive/restored-chain.ts';
import { dropLocalCopy } from '../../src/shard/upkeep/retention.ts';
import { restoredOverrides } from '../../src/snapshot/restored-settings.ts';
import { ArchiveWorld, MINUTE } from '../storage/archive-world.ts';
import { durableMemoryEngine } from '../storage/durable-memory-engine.ts';
import { DEFAULTS } from '../storage/harness.ts';
import { TierStores } from './tier-stores.ts';

const HOUR = 60 * MINUTE;
const ARCHIVE = { to: 'other', after: 10 * MINUTE, keepLocal: 0, tiers: [{ to: 'cold', after: 8 * HOUR }] };
const POLL_OPTIONS = { timeout: 20_000, interval: 2 };
const values = (count) => Array.from({ length: count }, (_, i) => `${i}:v${i}`);

let world: ArchiveWorld;
afterEach(() => world?.close());

/** Opens a node with three records, each in its own segment in the first tier. All are in the same hour. */
async function openWithWarmSegments(settings = {}, definitionOf?) {
  world = await ArchiveWorld.open({ archive: ARCHIVE, ...settings }, definitionOf);
  world.clock.shift += HOUR - (world.clock.wall() % HOUR) + MINUTE;
  for (let i = 0; i < 3; i++) {
    await world.fill(i, 1);
    await pass(11 * MINUTE);
  }
}

async function pass(ms) {
  world.clock.shift += ms;
  await world.rounds();
}

const alter = (archive, options?) => world.node.storage.alterTopic('t', { archive }, options);

describe('A segment', () => {
  it('moves to the colder tier together with its small neighbours', async () => {
    await openWithWarmSegments();
    await pass(8 * HOUR - 20 * MINUTE);
    expect(await world.chain()).toEqual(['0-1 other', '1-2 other', '2-3 other']);
    await pass(HOUR);
    expect(await world.chain()).toEqual(['0-3 cold']);
    expect(await world.read()).toEqual(values(3));
    const [{ tiers }] = (await world.node.storage.archiveStatus()).shards;
    expect(tiers).toMatchObject([
      { to: 'other', segments: 0 },
      { to: 'cold', segments: 1 },
    ]);
  });

  it('of 1 MiB does not wait for its neighbours', () => {
    expect(scheduleOf({ appendMaxTs: 5, bytes: 2 ** 20 }, { archive: ARCHIVE }).at(-1).at).toBe(5 + 8 * HOUR);
  });

  it('skips a tier that it is too old for', async () => {
    world = await ArchiveWorld.open({ archive: ARCHIVE });
    await world.fill(0, 3);
    world.clock.shift += 10 * HOUR;
    await (await world.shard()).log.part(Moves).next(() => {});
    expect((await world.chain())[0]).toBe('0-3 cold');
  });

  it('stays in its tier when the age is raised, and leaves it when the tier is removed', async () => {
    await openWithWarmSegments();
    await pass(9 * HOUR);
    await alter({ after: 50 * HOUR, tiers: [{ to: 'cold', after: 100 * HOUR }] });
    await world.rounds();
    expect(await world.chain()).toEqual(['0-3 cold']);
    await alter({ after: MINUTE, tiers: [] });
    await world.rounds();
    expect(await world.chain()).toEqual(['0-3 other']);
    expect(await world.read()).toEqual(values(3));
  });

  it('does not move to a colder tier just before retention deletes it', async () => {
    await openWithWarmSegments({ retention: { ms: 9.25 * HOUR, bytes: -1 } });
    await pass(8.5 * HOUR);
    expect(await world.chain()).toEqual(['0-1 other', '1-2 other', '2-3 other']);
  });

  it('of a shard that no client uses moves after a restart', async () => {
    await openWithWarmSegments();
    world.clock.shift += 9 * HOUR;
    await world.restart({ maintenanceIntervalMs: 5 });
    const stored = (name) => world.instances.get(name).engine.list({ prefix: '', limit: 9 });
    await expect.poll(() => stored('other'), POLL_OPTIONS).toEqual([]);
    expect(await stored('cold')).toHaveLength(1);
  });
});

describe('A move between tiers with manifests', () => {
  async function openWithManifests() {
    const stores = new TierStores();
    await openWithWarmSegments({}, (name) => (name === 'hot' ? durableMemoryEngine() : stores.definition(name)));
    await restart();
    await expect.poll(() => stores.listed('other'), POLL_OPTIONS).toHaveLength(3);
    return stores;
  }

  const restart = () => world.restart({ manifestIntervalMs: 1 });
  const chainAfterRounds = () => world.rounds(1).then(() => world.chain());

  it("keeps and lists the source until the target's manifest is written, also across a restart", async () => {
    const stores = await openWithManifests();
    stores.failing.add('cold');
    await pass(9 * HOUR);
    await restart();
    const isWarmCurrent = async () =>
      (await world.node.storage.archiveStatus()).manifests.some(
        (one) => one.instance === 'other' && !one.isBehind && one.number > 0,
      );
    await expect.poll(isWarmCurrent, POLL_OPTIONS).toBe(true);
    await world.rounds();
    expect(await world.chain()).toEqual(['0-3 cold', '-0-1 other', '-1-2 other', '-2-3 other']);
    expect(stores.listed('other')).toHaveLength(3);
    stores.failing.clear();
    await expect.poll(chainAfterRounds, POLL_OPTIONS).toEqual(['0-3 cold']);
    expect(stores.violations).toEqual([]);
  });

  it.each([false, true])(
    'loses and leaks nothing in a crash at any step (step applied: %s)',
    async (applied) => {
      for (let step = 1; ; step++) {
        const stores = await openWithManifests();
        const { steps } = world;
        steps.crashAt = { step: steps.count + step, applied };
        world.clock.shift += 9 * HOUR;
        const hasEnded = async () => {
          const chain = await Promise.race([chainAfterRounds(), steps.crash.promise]).catch(() => []);
          return steps.crashed || `${chain}` === '0-3 cold';
        };
        await expect.poll(hasEnded, POLL_OPTIONS).toBe(true);
        const { crashed } = steps;
        await restart();
        expect(await world.read(), `step ${step}`).toEqual(values(3));
        await expect.poll(chainAfterRounds, POLL_OPTIONS).toEqual(['0-3 cold']);
        expect(await world.read(), `step ${step}`).toEqual(values(3));
        expect(await world.leaked(), `step ${step}`).toEqual([]);
        expect(stores.listed('cold'), `step ${step}`).toMatchObject([{ base: 0, end: 3 }]);
        expect(stores.violations, `step ${step}`).toEqual([]);
        // the intent, the copy, the swap, two commits for each manifest, the release and the deletions
        if (!crashed) return expect(step).toBeGreaterThan(11);
        await world.close();
      }
    },
    60_000,
  );
});

describe("A move from or to the topic's engine", () => {
  const chainAfterRounds = () => world.rounds(1).then(() => world.chain());

  /** Opens a node with one sealed segment on the topic's engine. */
  async function openWithSegment(stores, { hasManifests, keepLocal = 0 }) {
    const definitionOf = (name) => (name === 'hot' && !hasManifests ? durableMemoryEngine() : stores.definition(name));
    world = await ArchiveWorld.open({ archive: { to: 'cold', after: 10 * MINUTE, keepLocal } }, definitionOf);
    await world.restart({ manifestIntervalMs: 1 });
    await world.fill(0, 1);
    if (hasManifests) await expect.poll(() => stores.listed('hot'), POLL_OPTIONS).toHaveLength(1);
  }

  it.each([
    { hasManifests: true, keepLocal: 0, source: '-0-1 hot' },
    { hasManifests: true, keepLocal: HOUR, source: '~0-1 hot' },
    { hasManifests: false, keepLocal: 0, source: '-0-1 hot' },
    { hasManifests: false, keepLocal: HOUR, source: '~0-1 hot' },
  ])("keeps the source until the archive's manifest lists the copy: %j", async ({ source, ...options }) => {
    const stores = new TierStores();
    await openWithSegment(stores, options);
    stores.failing.add('cold');
    await pass(11 * MINUTE);
    await world.node.storage.drain();
    await world.restart({ manifestIntervalMs: 1 });
    await pass(2 * HOUR);
    expect(await world.chain()).toEqual(['0-1 cold', source]);
    stores.failing.clear();
    await expect.poll(chainAfterRounds, POLL_OPTIONS).toEqual(['0-1 cold']);
    expect(stores.listed('cold')).toHaveLength(1);
    expect(stores.violations).toEqual([]);
  });

  it("keeps the archived source until the engine's manifest lists the copy", async () => {
    const stores = new TierStores();
    await openWithSegment(stores, { hasManifests: true });
    await pass(11 * MINUTE);
    await expect.poll(chainAfterRounds, POLL_OPTIONS).toEqual(['0-1 cold']);
    stores.failing.add('hot');
    await alter({ to: 'none' });
    await world.rounds();
    await world.node.storage.drain();
    expect(stores.listed('cold')).toHaveLength(1);
    await world.restart({ manifestIntervalMs: 1 });
    stores.failing.clear();
    await expect.poll(chainAfterRounds, POLL_OPTIONS).toEqual(['0-1 hot']);
    expect(stores.violations).toEqual([]);
  });

  it.each([0, HOUR])('drops the source early if its disk is full (keepLocal %i)', async (keepLocal) => {
    const stores = new TierStores();
    await openWithSegment(stores, { hasManifests: false, keepLocal });
    stores.failing.add('cold');
    await pass(11 * MINUTE);
    expect(await dropLocalCopy((await world.shard()).log, 'hot')).toBe(true);
    expect(await world.chain()).toEqual(['0-1 cold']);
    expect(await world.read()).toEqual(values(1));
  });
});

describe('archive.tiers', () => {
  const tier = (to, after = HOUR) => ({ to, after });

  it.each([
    [{ tiers: [tier('nowhere')] }, 'no engine instance is named "nowhere" (archive.tiers[0].to)'],
    [{ tiers: [tier('hot')] }, "archive.tiers[0].to is hot, which is the topic's engine or an earlier tier"],
    [{ tiers: [tier('cold'), tier('cold', 2 * HOUR)] }, 'archive.tiers[1].to is cold, which is'],
    [
      { tiers: [tier('cold', 10 * MINUTE)] },
      'archive.tiers[0].after is 10m, it must be more than the 10m of tier other',
    ],
    [{ tiers: [tier('fleeting')] }, 'engine fleeting loses its data'],
    [{ tiers: Array(5).fill(tier('cold')) }, 'archive.tiers has 5 tiers, the limit is 4'],
    [{ to: 'none', tiers: [tier('cold')] }, 'archive.tiers is set, but archive.to is none'],
  ])('rejects %j', async (archive, message) => {
    world = await ArchiveWorld.open({ archive: ARCHIVE });
    await world.shard();
    await expect(alter(archive)).rejects.toThrow(message);
    expect(world.node.storage.topic('t').settings.archive).toEqual(ARCHIVE);
  });

  it('needs consent for a tier that is less durable than a warmer one', async () => {
    const definitionOf = (name) => durableMemoryEngine(name === 'other' ? { durability: 'object-store' } : {});
    world = await ArchiveWorld.open({ archive: { ...ARCHIVE, tiers: [] } }, definitionOf);
    await world.shard();
    await expect(alter(ARCHIVE)).rejects.toMatchObject({ code: 'WEAKER_DURABILITY' });
    await alter(ARCHIVE, { allowWeakerDurability: true });
    expect((await alter({ keepLocal: 1 })).settings.archive.tiers).toEqual(ARCHIVE.tiers);
  });

  it('is restored from a snapshot without the instances that are not configured', async () => {
    world = await ArchiveWorld.open({});
    const archive = { ...ARCHIVE, tiers: [tier('gone'), ...ARCHIVE.tiers] };
    const saved = { name: 't', overrides: {}, settings: { ...DEFAULTS, engine: 'hot', archive } };
    const defaults = { ...saved.settings, archive: { ...ARCHIVE, tiers: [] } };
    expect(restoredOverrides(saved, { rules: [], defaults }, world.instances).archive).toEqual({
      tiers: ARCHIVE.tiers,
    });
  });
});

it('a hole in a restored shard expires with the segment before it, and holds back no later one', () => {
  const segments = [0, 2, 3].map((base) => ({
    id: `s${base}`,
    seq: base,
    base,
    end: base + 1,
    appendMaxTs: 100 + base,
  }));
  const shard = { shard: 0, epoch: 1, logStart: 0, reserved: 9, nextSeq: 9, segments, replaced: [] };
  const { rows } = restoredChain(shard, { topicId: 't', shard: 0, elapsedMs: 0, tierOf: () => ({}) });
  expect(rows.find(({ base }) => base === 1)).toMatchObject({ state: 'LOST', end: 2, appendMaxTs: 100 });
});

describe('A restore in the middle of a move', () => {
  const tierWith = (instance, ranges) => {
    const segments = ranges.map(([seq, base, end]) => ({ id: `s${seq}`, seq, base, end, epoch: 1 }));
    const shards = [{ shard: 0, epoch: 1, logStart: 0, reserved: 9, nextSeq: 9, segments }];
    return { manifest: { instance, writtenAt: 0, topics: [{ name: 't', id: 't', shards }] } };
  };
  const tiers = [
    tierWith('warm', [
      [1, 0, 1],
      [2, 1, 2],
      [3, 2, 3],
    ]),
    tierWith('cold', [[4, 0, 2]]),
  ];

  it.each([
    ['the copy, and deletes its sources', '', 'SEALED 4,SEALED 3,LOST 9,DELETING 1,DELETING 2'],
    ['the sources if the copy is lost', 's4', 'SEALED 1,SEALED 2,SEALED 3,LOST 9'],
  ])('uses %s', (_, lost, expected) => {
    const [{ topic }] = joinTiers(tiers, ({ id }) => id !== lost);
    const { rows } = restoredChain(topic.shards[0], { topicId: 't', shard: 0, elapsedMs: 0, tierOf: () => ({}) });
    expect(rows.map(({ state, seq }) => `${state} ${seq}`).join()).toBe(expected);
  });
});

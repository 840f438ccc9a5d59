/** Operators' mistakes with copies, backups and buckets. Each check compares a consumer with what was acknowledged. */
import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { consume } from '../../../../core/test/storage/consume.ts';
import { cases, seed } from '../../../../test/support/seeds.ts';
import { Bucket } from '../support/bucket.ts';
import { HOUR, MINUTE } from '../year/skipping-clock.ts';
import { Installation } from './installation.ts';

const SEEDS = Array.from({ length: cases(24) }, (_, at) => seed + at);
const MISTAKES = 8;
/** Longer than a claim of the store. */
const SETTLE_MS = 35_000;
const TOPICS = {
  direct: { engine: 'warm', segment: { ms: 2 * HOUR } },
  tiered: { archive: { to: 'warm', after: HOUR, tiers: [{ to: 'cold', after: 6 * HOUR }] } },
  local: {},
};

test.each(SEEDS)('acknowledged records survive mistakes in a row (seed %i)', (one) => simulate(one), 5 * MINUTE);

test.each([
  ['the same offsets and epoch', 2070993560],
  ['the same offsets, epoch and segment id', 2070993571],
  ['one segment id for different offsets', 2070993566],
  ['the id of a segment that is still in write-ahead objects', 1049476915],
])('the original keeps its records if a copy has used %s', { timeout: 5 * MINUTE }, (_, one) => simulate(one));

test.each([1535022875, 1535022895])(
  'going back behind two takeovers reuses no offset (seed %i)',
  (one) => simulate(one),
  5 * MINUTE,
);

test.each(['leases', 'resume'])('the simulation fails without %s', { timeout: 5 * MINUTE }, async (without) => {
  const all = async () => {
    for (const one of SEEDS) await simulate(one, without);
  };
  // the writer may meet the loss before a consumer does
  await expect(all()).rejects.toSatisfy(({ message, code }) => /^a consumer/.test(message) || code === 'SEGMENT_LOST');
});

async function simulate(seed, without) {
  const random = new SeededRandom(seed);
  const pick = (all) => all[Math.floor(random.next() * all.length)];
  let site = new Installation(random, { warm: pick(['objects', 'files']), cold: 'objects' });
  const { clock, stores } = Object.assign(site, { without, size: seed % 3 === 0 ? 3 : 1 });
  /** Each key is in all topics. */
  let acknowledged = [];
  const lastOffsets = [];
  let count = 0;

  async function write(to = site) {
    const [id, outcome] = [++count, pick([undefined, undefined, 'commit', 'commit', 'abort'])];
    const key = Buffer.from(`${outcome ?? 'plain'} ${id}`);
    const options = outcome && { producer: { id, epoch: 0, sequence: 0 }, transactional: true };
    const each = (run) => clock.run(Promise.all(Object.keys(TOPICS).map((name) => run(to.shard(name, 0).shard))));
    const appended = await each((shard) => shard.append([encodeBatch([{ timestamp: 1, key, value: key }], options)]));
    if (outcome)
      await each((shard) => shard.endTransaction({ producerId: id, producerEpoch: 0, outcome, transaction: 1 }));
    if (to !== site) return;
    for (const [topic, { base }] of appended.entries()) {
      expect(base, 'a consumer sees no offset twice').toBeGreaterThan(lastOffsets[topic] ?? -1);
      lastOffsets[topic] = base;
    }
    if (outcome !== 'abort') acknowledged.push(String(key));
  }

  async function work(on, hours = pick([1, 4, 9])) {
    for (let hour = 0; hour < hours; hour++) {
      await clock.skipTo(clock.monotonic() + HOUR);
      if (on) await write(on);
    }
  }

  async function check(after) {
    const isTransactional = (key) => !key.startsWith('plain');
    for (const name of Object.keys(TOPICS)) {
      const what = `a consumer of ${name}, after ${after}`;
      const { shard } = site.shard(name, 0);
      const read = shard.offsets().then(({ logStart }) => consume(shard, logStart));
      const { newest } = await clock.run(read).catch((cause) => Promise.reject(new Error(what, { cause })));
      // records from after a backup may come back, but no part of a transaction
      const keys = [...newest.keys()].filter((key) => isTransactional(key) || acknowledged.includes(key));
      expect(keys, what).toEqual(acknowledged);
    }
  }

  /** A node that is refused may fail to start, or fail later. */
  async function deleteAllTopics(copy, takeOverBefore?) {
    try {
      await copy.boot(takeOverBefore);
      for (const name of Object.keys(TOPICS)) await clock.run(copy.running[0].storage.deleteTopic(name));
      await copy.pass(SETTLE_MS);
      await work(undefined, 3);
    } catch (error) {
      expect(error.code).toBe('INSTANCE_CHANGED');
    }
    copy.kill();
  }

  async function restart({ takesOver = false } = {}) {
    site.kill();
    await site.boot(takesOver ? clock.wall() + 1 : undefined);
    await site.pass(SETTLE_MS);
  }

  const backups = [];
  const mistakes = {
    'a current copy': async () => deleteAllTopics(await site.copy()),
    'an old copy': async () => deleteAllTopics(await pick(backups).disks.copy()),
    'an old volume': async () => {
      await site.pass(SETTLE_MS);
      site.kill();
      await deleteAllTopics(await pick(backups).disks.copy());
      await restart();
    },
    'a wrong bucket': async () => {
      const empty = { ...stores.get('warm'), bucket: new Bucket(site) };
      site.stores = new Map([...stores, ['warm', pick([empty, stores.get('cold')])]]);
      await restart();
      for (const { engines } of site.running) expect(engines.get('warm').health.detail).toContain('INSTANCE_CHANGED');
      expect(empty.bucket.objects.size).toBe(0);
      site.stores = stores;
      await restart();
    },
    'going back': async () => {
      const backup = pick(backups);
      backups.length = backups.indexOf(backup) + 1;
      site.kill();
      [site, acknowledged] = [await backup.disks.copy(), [...backup.acknowledged]];
      await restart({ takesOver: true });
    },
    'a takeover that deletes all topics, and is regretted': async () => {
      site.kill();
      await deleteAllTopics(await pick(backups).disks.copy(), clock.wall() + 1);
      await restart({ takesOver: true });
    },
    // the store cannot tell this from a move, so the original has to take it back within six hours
    'a copy from the last moment before a crash': async () => {
      await site.pass(SETTLE_MS);
      const copy = await site.copy();
      await write();
      site.kill();
      try {
        await copy.boot();
        await copy.pass(SETTLE_MS);
        await work(pick([copy, undefined]), pick([1, 5]));
      } catch (error) {
        expect(error.code).toBe('INSTANCE_CHANGED');
      }
      copy.kill();
      await restart({ takesOver: true });
    },
  };

  await site.format();
  await (site.size > 1 ? site.found(site.size) : site.boot());
  for (const [name, overrides] of Object.entries(TOPICS))
    await clock.run(site.running[0].storage.createTopic(name, { overrides: { ...overrides, retention: { ms: -1 } } }));
  await work(site, 3);
  const made = [];
  while (made.length < MISTAKES) {
    backups.push({ disks: await site.copy(), acknowledged: [...acknowledged] });
    await work(site);
    for (let left = pick([1, 2]); left > 0; left--) {
      made.push(pick(Object.keys(mistakes)));
      await mistakes[made.at(-1)]();
    }
    // a restart empties the caches
    await restart();
    await check(made.join(', '));
    await write();
  }
  site.kill();
}

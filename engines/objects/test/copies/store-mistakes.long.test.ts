/**
 * Operators' choices of buckets, and mistakes with them. The bucket `warm` gets a rule and one mishap after another.
 * Its topic loses nothing that the bucket has kept, no other topic ever stops, and a warning comes before any outage.
 */
import { encodeBatch, StorageError } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import { consume } from '../../../../core/test/storage/consume.ts';
import { cases, seed } from '../../../../test/support/seeds.ts';
import { BUCKET_RULES, impose } from '../support/bucket-rules.ts';
import { HOUR, MINUTE } from '../year/skipping-clock.ts';
import { Installation, statusOf } from './installation.ts';

const SEEDS = Array.from({ length: cases(8) }, (_, at) => seed + at);
const EVENTS = 10;
/** Longer than a claim of the store. */
const SETTLE_MS = 35_000;
/** Longer than the interval in which a node checks an idle store. */
const NOTICE_MS = 8 * MINUTE;
const TOPICS = {
  local: {},
  elsewhere: { engine: 'cold', segment: { ms: 2 * HOUR } },
  direct: { engine: 'warm', segment: { ms: 2 * HOUR } },
};

describe.each(['no rule', ...Object.keys(BUCKET_RULES)])('a bucket with %s', (rule) => {
  test.each(SEEDS)('costs only what is on it (seed %i)', (one) => simulate(one, rule), 5 * MINUTE);
});

async function simulate(seed, rule) {
  const random = new SeededRandom(seed);
  const pick = (all) => all[Math.floor(random.next() * all.length)];
  const site = Object.assign(new Installation(random, { warm: 'objects', cold: 'objects' }), {
    size: seed % 3 === 0 ? 3 : 1,
  });
  const { clock } = site;
  const { bucket } = site.stores.get('warm');
  const { versions } = rule in BUCKET_RULES ? impose(bucket, rule) : { versions: new Map() };
  const acknowledged = { local: [], elsewhere: [], direct: [] };
  const made = [];
  let count = 0;

  async function write(name) {
    const key = Buffer.from(`key ${++count}`);
    const appended = site.shard(name, 0).shard.append([encodeBatch([{ timestamp: 1, key, value: key }])]);
    const isTaken = await clock.run(settlesWithin(clock, MINUTE, appended).catch(() => false));
    if (isTaken) acknowledged[name].push(`${key}`);
    return isTaken;
  }

  async function check(names = Object.keys(TOPICS)) {
    for (const name of names) {
      expect(await write(name), `${name} takes a record, after ${made}`).toBe(true);
      const { newest } = await clock.run(consume(site.shard(name, 0).shard, 0));
      const keys = [...newest.keys()].filter((key) => acknowledged[name].includes(key));
      expect(keys, `a consumer of ${name}, after ${made}`).toEqual(acknowledged[name]);
    }
  }

  function expectWarning() {
    const reports = site.running.flatMap(({ storage }) => [
      ...storage.status().problems,
      ...statusOf(storage).warnings,
    ]);
    expect(
      reports.map(({ where }) => where),
      `a warning, after ${made}`,
    ).toContain('warm');
  }

  async function restart() {
    site.kill();
    await site.boot();
    await site.pass(SETTLE_MS);
  }

  /** @returns a function that puts the objects back */
  function remove(isRemoved) {
    const removed = [...bucket.objects].filter(([key]) => isRemoved(key));
    for (const [key] of removed) bucket.objects.delete(key) && versions.delete(key);
    return () => removed.map(([key, object]) => bucket.objects.set(key, object));
  }

  const events = {
    'some hours': async () => {
      for (let hours = pick([1, 4]); hours > 0; hours--) {
        await clock.skipTo(clock.monotonic() + HOUR);
        await check();
      }
    },
    'a restart': restart,
    'a copy': async () => {
      const copy = await site.copy();
      const deleteTopic = async () => {
        await copy.boot();
        await clock.run(copy.running[0].storage.deleteTopic('direct'));
        await copy.pass(NOTICE_MS);
      };
      await deleteTopic().catch((error) => expect(error).toBeInstanceOf(StorageError));
      copy.kill();
    },
    // the rule's days exceed the topic's retention, so it reaches only what is written once and kept
    'an expiry rule': async () => {
      const newest = Math.max(
        ...[...bucket.objects.keys()].map((key) => Number(/-generation-(\d+)$/.exec(key)?.[1] ?? 0)),
      );
      const kept = `-generation-${pick([newest, 0])}`;
      remove((key) => /\/(medium|lease\/)/.test(key) && !key.endsWith(kept));
      await pick([restart, () => site.pass(NOTICE_MS)])();
      expectWarning();
    },
    'an emptied bucket': async () => {
      const putBack = remove(() => true);
      await site.pass(NOTICE_MS);
      expectWarning();
      await check(['local', 'elsewhere']);
      putBack();
      await pick([restart, () => site.pass(NOTICE_MS)])();
    },
    'a new bucket': async () => {
      const putBack = remove(() => true);
      await restart();
      expectWarning();
      await check(['local', 'elsewhere']);
      expect(await write('direct'), 'no record goes to the wrong bucket').toBe(false);
      putBack();
      await pick([restart, () => site.pass(NOTICE_MS)])();
    },
  };

  await site.format();
  await (site.size > 1 ? site.found(site.size) : site.boot());
  for (const [name, overrides] of Object.entries(TOPICS))
    await clock.run(site.running[0].storage.createTopic(name, { overrides: { ...overrides, retention: { ms: -1 } } }));
  await check();
  while (made.length < EVENTS) {
    made.push(pick(Object.keys(events)));
    await events[made.at(-1)]();
    await check();
  }
  site.kill();
}

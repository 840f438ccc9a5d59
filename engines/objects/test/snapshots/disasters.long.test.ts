/** Random settings, transactions and crashes. A restore is compared with what the clients were told. */
import { encodeBatch } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { consume } from '../../../../core/test/storage/consume.ts';
import { cases, seed } from '../../../../test/support/seeds.ts';
import { YearCluster } from '../year/cluster.ts';
import { MINUTE } from '../year/skipping-clock.ts';
import { Backup } from './backup.ts';

const SMALL = { segment: { bytes: 1024 }, minDirtyRatio: 0 };
const KINDS = [
  { engine: 'lake' },
  { archive: { to: 'cold', within: 10_000 } },
  {},
  SMALL,
  { ...SMALL, engine: 'lake', archive: { to: 'cold', after: MINUTE } },
  { archive: { to: 'lake', within: MINUTE, tiers: [{ to: 'cold', after: 3 * MINUTE }] } },
  { ...SMALL, archive: { to: 'lake', after: 2 * MINUTE } },
];
/** With seed 8, recovery deletes an empty segment while a manifest is being written. */
const SEEDS = [...new Set([8, ...Array.from({ length: cases(12) }, (_, at) => seed + at)])];
const MAX_LOSS_MS = 90_000;

test.each(SEEDS)('a cluster carries on after two disasters (seed %i)', { timeout: 5 * MINUTE }, async (from) => {
  const random = new SeededRandom(from);
  const pick = (all) => all[Math.floor(random.next() * all.length)];
  let cluster = new YearCluster(random, { lake: pick(['objects', 'files']), cold: 'objects' });
  let backup = new Backup(cluster, { copiesArchives: from % 5 === 0 });
  const run = (promise) => cluster.clock.run(promise);
  await (from % 3 === 0 ? cluster.found(3) : cluster.start(1));
  const topics = [];
  const transactions = [];
  let records = [];
  let count = 0;

  async function create(settings) {
    const overrides = { ...settings, shards: 2, cleanup: pick(['delete', 'delete', 'compact']) };
    const { name } = await run(cluster.running[0].storage.createTopic(`topic${topics.length}`, { overrides }));
    topics.push({ name, isOnBucket: settings.engine === 'lake' });
  }

  async function write(topic, transaction?) {
    const [key, index] = [`${++count}`, Number(random.next() < 0.2)];
    const options = transaction && { producer: { id: transaction.id, epoch: 0, sequence: 0 }, transactional: true };
    const batch = encodeBatch([{ timestamp: 1, key: Buffer.from(key), value: Buffer.alloc(200) }], options);
    const { base } = await run(cluster.shard(topic.name, index).shard.append([batch]));
    records.push({ topic, index, key, base, transaction, at: cluster.clock.wall() });
    return records.at(-1);
  }

  const mark = (on, { topic, index, transaction: { id } }, outcome) =>
    on.clock.run(
      on.shard(topic.name, index).shard.endTransaction({ producerId: id, producerEpoch: 0, outcome, transaction: 1 }),
    );

  /** Its steps are spread over time, so that cuts fall between them. */
  async function* transact() {
    const transaction = { id: ++count, outcome: pick(['commit', 'commit', 'abort']), decidedAt: Infinity, own: [] };
    transactions.push(transaction);
    for (const topic of topics.slice(0, 4).filter(() => random.next() < 0.6))
      transaction.own.push(await write(topic, transaction));
    yield;
    await run(sleep(cluster, 1));
    transaction.decidedAt = cluster.clock.wall();
    for (const record of transaction.own) yield await mark(cluster, record, transaction.outcome);
  }

  async function restore(mode) {
    const restored = await backup.restored(mode);
    const { cluster: on, manifest, unrestored } = restored;
    const { takenAt } = manifest;
    expect(unrestored).toEqual([]);
    expect(takenAt).toBeGreaterThan((mode.until ?? cluster.clock.wall()) - MAX_LOSS_MS);
    const isCommitted = ({ outcome, decidedAt }) => outcome === 'commit' && decidedAt < takenAt;
    // what the coordinator does after a crash, for the transactions that it knew at the cut
    for (const one of transactions)
      for (const record of one.own.filter(({ at }) => at <= takenAt))
        await mark(on, record, isCommitted(one) ? 'commit' : 'abort');
    const found = new Set();
    for (const { name, shards } of on.running[0].storage.topics())
      for (let index = 0; index < shards; index++) {
        const { shard } = on.shard(name, index);
        const { committed, lastStable } = await on.clock.run(shard.offsets());
        expect(lastStable).toBe(committed);
        expect(
          records.filter((one) => one.topic.name === name && one.index === index && one.base >= committed),
        ).toEqual([]);
        for (const key of (await on.clock.run(consume(shard))).newest.keys()) found.add(key);
      }
    const isLatest = mode.until === undefined && mode.takesOver !== false;
    const isWrong = ({ key, topic, transaction, at }) => {
      if (transaction) return found.has(key) !== isCommitted(transaction);
      if (at < takenAt || (isLatest && topic.isOnBucket)) return !found.has(key);
      return !isLatest && at > takenAt && found.has(key);
    };
    const wrong = records
      .filter(isWrong)
      .map(({ topic, index, base, at }) => `${topic.name}/${index} ${base} ${at - takenAt}`);
    expect(wrong, JSON.stringify(mode)).toEqual([]);
    return { ...restored, found };
  }

  for (const settings of [...KINDS.slice(0, 2), pick(KINDS), pick(KINDS)]) await create(settings);
  for (let disaster = 1; disaster <= 2; disaster++) {
    await run(sleep(cluster, 2 * MINUTE));
    let steps = transact();
    for (let step = 1; step <= 30; step++) {
      if ((await steps.next()).done) steps = transact();
      await run(sleep(cluster, pick([7, 5003, 20_011, 40_009])));
      for (const topic of [pick(topics), pick(topics)]) await write(topic);
      if (step % 5 === 0) await restore(pick([{}, {}, { takesOver: false }, { until: cluster.clock.wall() - MINUTE }]));
      if (step % 12 !== 0) continue;
      const { node } = await backup.row();
      cluster.nodes.get(node).process.kill();
      await run(sleep(cluster, cluster.nodes.size > 1 ? 70_001 : 1));
      await cluster.start(node);
      await run(sleep(cluster, 10_001));
    }
    await create(KINDS[0]);
    await write(topics.at(-1));
    const next = await restore({});
    ({ cluster, backup } = next);
    transactions.length = 0;
    records = records.map((one) => ({
      ...one,
      transaction: next.found.has(one.key) ? undefined : { outcome: 'abort' },
    }));
  }
});

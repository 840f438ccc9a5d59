/**
 * Random settings and transactions. A restore must have what a `read_committed` consumer saw and the settings promise,
 * unless the status said otherwise beforehand.
 */
import { encodeBatch } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { SchemaStore } from '../../../../brokers/common/src/schemas/store.ts';
import { linkParticipants } from '../../../../core/src/archive/links.ts';
import { consume } from '../../../../core/test/storage/consume.ts';
import { cases, seed } from '../../../../test/support/seeds.ts';
import { YearCluster } from './cluster.ts';
import { DAY, MINUTE } from './skipping-clock.ts';

const COLD = [{ to: 'cold', after: 3 * MINUTE }];
/** With `after`, sealing, moving and listing each wait for their own round. */
const KINDS = [
  { promisedMs: 0, engine: 'lake' },
  { promisedMs: 0, engine: 'lake', archive: { to: 'cold', after: MINUTE } },
  { promisedMs: MINUTE, archive: { to: 'lake', within: MINUTE } },
  { promisedMs: MINUTE, archive: { to: 'cold', within: MINUTE } },
  { promisedMs: MINUTE, archive: { to: 'lake', within: MINUTE, tiers: COLD } },
  { promisedMs: 6 * MINUTE, archive: { to: 'lake', after: 2 * MINUTE } },
  { promisedMs: 2 * DAY, archive: { to: 'lake', after: DAY } },
];
const SEEDS = Array.from({ length: cases(32) }, (_, at) => seed + at);

test.each(SEEDS)('a restore lacks only what was reported (seed %i)', { timeout: 5 * MINUTE }, async (from) => {
  const random = new SeededRandom(from);
  const pick = (all) => all[Math.floor(random.next() * all.length)];
  const cluster = new YearCluster(random, { lake: pick(['objects', 'files']), cold: 'objects' });
  const { clock } = cluster;
  await (from % 4 === 0 ? cluster.found(3) : cluster.start(1));
  const storage = () => pick(cluster.running).storage;
  const topics = [];
  for (const [at, { promisedMs, ...settings }] of [...KINDS.slice(2, 4), pick(KINDS), pick(KINDS)].entries()) {
    const overrides = { ...settings, shards: 2, cleanup: pick(['delete', 'compact']) };
    const { id, name } = await clock.run(storage().createTopic(`topic${at}`, { overrides }));
    topics.push({ id, name, promisedMs, seenAt: new Map() });
  }
  const producers = [0, 1].map((id) => ({
    id,
    sequences: new Map(),
    topics: topics.filter(() => random.next() < 0.5),
  }));
  let count = 0;
  const registryOf = (on) =>
    on.clock.run(SchemaStore.open({ ...on, added: () => on.running.at(-1).storage.services.schemaCopies.writeNow() }));
  const register = async (on, registry) => {
    const id = registry.head.lastId + 1;
    const add = { id, guid: `${id}`, type: 'AVRO', schema: `${++count}`, references: [] };
    await on.clock.run(registry.commit({ head: { lastId: id }, add }, registry.revision));
    return { id, count };
  };
  const registry = await registryOf(cluster);
  const schemas = [];

  /** The second shard of each topic is almost idle. */
  async function write({ id, sequences, topics: targets }, outcome) {
    const [key, index] = [Buffer.from(`${outcome} ${++count}`), Number(random.next() < 0.1)];
    for (const { name } of targets) {
      const sequence = sequences?.get(name + index) ?? 0;
      sequences?.set(name + index, sequence + 1);
      const options = outcome && { producer: { id, epoch: 0, sequence }, transactional: true };
      await cluster.shard(name, index).shard.append([encodeBatch([{ timestamp: 1, key, value: key }], options)]);
    }
    const partitions = outcome === 'commit' ? Object.fromEntries(targets.map((one) => [one.id, [index]])) : {};
    const linksOf = await linkParticipants(storage(), clock, partitions, id);
    for (const topic of outcome ? targets : []) {
      const end = { producerId: id, producerEpoch: 0, outcome, transaction: count, links: linksOf(topic.id, index) };
      await cluster.shard(topic.name, index).shard.endTransaction(end);
    }
    if (outcome !== 'abort') for (const { seenAt } of targets) seenAt.set(String(key), clock.monotonic());
  }

  async function check() {
    const forecast = await clock.run(cluster.check());
    expect(forecast.error).toBeUndefined();
    const { unlisted } = await clock.run(storage().archiveStatus());
    const warnings = storage()
      .status()
      .warnings.filter(({ code }) => code === 'ARCHIVE_OVERDUE');
    const isMixed = producers.some((one) => new Set(one.topics.map(({ promisedMs }) => promisedMs)).size > 1);
    if (!isMixed) expect(warnings).toEqual([]);
    const restored = await cluster.restored(random);
    const restoredRegistry = await registryOf(restored);
    for (const { name, promisedMs, seenAt } of topics) {
      const found = [];
      for (const { shard } of [0, 1].map((index) => restored.shard(name, index))) {
        const read = shard.offsets().then(({ logStart }) => consume(shard, logStart));
        found.push(...(await restored.clock.run(read)).newest.keys());
      }
      expect(
        found.filter((key) => !seenAt.has(key)),
        `unexpected in ${name}`,
      ).toEqual([]);
      // each record has the newest schema at the time of its write
      for (const key of found) {
        const used = schemas.findLast((one) => one.count < Number(key.split(' ')[1]));
        if (used) expect(restoredRegistry.schemas.get(used.id)?.schema, `schema of ${key}`).toBe(`${used.count}`);
      }
      const olderThan = (ms) => [...seenAt].filter(([key, at]) => !found.includes(key) && clock.monotonic() - at >= ms);
      if (!warnings.some(({ detail }) => detail.includes(name))) expect(olderThan(promisedMs), name).toEqual([]);
      const reportedMs = unlisted.find(({ topic }) => topic === name)?.ageMs ?? Infinity;
      expect(olderThan(reportedMs + 1), `status of ${name}`).toEqual([]);
      const { missing, hidden, isBehind, unknown } = forecast.topics.find(({ topic }) => topic === name);
      const { shards } = restored.report.topics.find((one) => one.name === name);
      expect({ missing, hidden, unknown }, `check of ${name}`).toEqual({
        missing: [],
        hidden: shards.flatMap(({ shard, hiddenFrom }) =>
          hiddenFrom === undefined ? [] : { shard, from: hiddenFrom },
        ),
      });
      if (!isBehind && hidden.length === 0) expect(olderThan(0), `check of ${name}`).toEqual([]);
    }
    expect((await register(restored, restoredRegistry)).id).toBeGreaterThan(schemas.at(-1)?.id ?? 0);
    restored.running[0].process.kill();
  }

  await clock.run(sleep(cluster, MINUTE));
  for (let step = 1; step <= 30; step++) {
    if (random.next() < 0.3) schemas.push(await register(cluster, registry));
    await clock.run(write({ topics: [pick(topics)] }));
    await clock.run(write(pick(producers), pick(['commit', 'commit', 'abort'])));
    await clock.run(sleep(cluster, pick([1, 5000, 20_000, MINUTE])));
    if (step % 3 === 0) await check();
  }
});

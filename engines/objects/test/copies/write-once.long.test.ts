import { describe, expect, test } from 'vitest';
import { readSchemas } from '../../../../core/src/archive/archived-schemas.ts';
import { rowCodec } from '../../../../core/src/meta/row.ts';
import { SCHEMA_HEAD } from '../../../../core/src/recovery/schema-rows.ts';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { BUCKET_RULES, impose } from '../support/bucket-rules.ts';
import { lakeWorld } from '../year/lake-world.ts';
import { HOUR, MINUTE } from '../year/skipping-clock.ts';
import { Installation, statusOf } from './installation.ts';

const headOf = (lastId) => rowCodec('Y', 1, (json) => json).encode({ head: { lastId } });

async function worldWith(rule) {
  const world = await lakeWorld();
  const { lift } = impose(world.bucket, rule);
  await world.create('t', { engine: 'lake', segment: { ms: HOUR } });
  return { ...world, lift, told: await world.write('t', ['a']) };
}

describe.each(Object.keys(BUCKET_RULES))('a bucket with %s', (rule) => {
  test('has the newest schemas for a restore, also after the rule is lifted', async () => {
    const { cluster, skip, run, restart, lift, bucket } = await worldWith(rule);
    for (let lastId = 1; lastId <= 8; lastId++) {
      if (lastId === 6) await restart();
      if (lastId === 8) lift();
      await cluster.meta.commit({ id: `schema ${lastId}`, puts: [{ key: SCHEMA_HEAD, value: headOf(lastId) }] });
      await skip(MINUTE);
      const rows = await run(cluster.tiers().then(readSchemas));
      expect(`${rows.get(SCHEMA_HEAD)}`).toContain(`"lastId":${lastId}`);
    }
    const copies = [...bucket.objects.keys()].filter((key) => key.includes('/schemas'));
    expect(copies).toHaveLength(rule === 'write-once' ? 7 : 1);
  });

  test('can be restored again and again, and each restore shuts out the cluster before it', async () => {
    let { cluster, told, skip } = await worldWith(rule);
    await skip(3 * HOUR);
    for (let count = 0; count < 5; count++) {
      cluster.kill();
      const { random, clock, stores } = cluster;
      const next = await cluster.restored(random, {}, Object.assign(new Installation(random, {}, clock), { stores }));
      expect(await clock.run(readAll(next.shard('t', 0).shard))).toEqual(told);
      await expect(cluster.boot()).rejects.toThrow('belongs to another cluster');
      cluster.kill();
      await skip(HOUR);
      cluster = next;
    }
    cluster.kill();
  });
});

test('a refused deletion is a warning until the store accepts it, and the node stays ready', async () => {
  const { skip, storage, lift } = await worldWith('write-once');
  await skip(5 * HOUR);
  const warning = { code: 'STORE_AT_RISK', detail: expect.stringContaining('refuses deletions') };
  expect(statusOf(storage())).toMatchObject({
    ready: true,
    warnings: expect.arrayContaining([expect.objectContaining(warning)]),
  });
  lift();
  await skip(HOUR);
  expect(statusOf(storage()).warnings).toEqual([]);
});

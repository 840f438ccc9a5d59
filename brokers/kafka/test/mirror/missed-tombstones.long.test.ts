import { encodeBatch } from '@robustmq/core';
import { expect, test } from 'vitest';
import { Side, startMirror } from './sides.ts';

const COMPACTED = { cleanup: 'compact', deleteRetentionMs: 0, minDirtyRatio: 0, segment: { ms: 1 } };

const put = (side, key, value) =>
  side
    .shard('t')
    .append([encodeBatch([{ timestamp: Date.now(), key: Buffer.from(key), value: value && Buffer.from(value) }])]);

/** The source changes a copied key and compacts while the mirror's node is down. */
async function afterOutage(value) {
  const [source, target] = [await Side.open({ tuning: { maintenanceIntervalMs: 20 } }), await Side.open()];
  await source.storage.createTopic('t', { overrides: COMPACTED });
  await put(source, 'key', 'old');
  const first = startMirror(source, target);
  await first.caughtUp('t');
  await first.close();
  await put(source, 'key', 'between');
  await put(source, 'key', value);
  await expect
    .poll(async () => {
      await put(source, 'busy', 'busy');
      return (await source.records('t'))[0].filter((one) => !one.endsWith('busy'));
    })
    .toEqual(value === null ? [] : ['2:new']);
  return { source, target, mirror: startMirror(source, target) };
}

test('a deletion that an outage has hidden is reported over a restart, until the source repeats it', async () => {
  const { source, target, mirror } = await afterOutage(null);
  await expect(mirror.promote(['t'])).rejects.toThrow("the source has deleted this record's key");
  expect((await target.records('t'))[0]).toContain('0:old');
  await mirror.close();
  await target.stop();
  await target.start();
  const second = startMirror(source, target);
  await second.reaches('t', { error: expect.stringContaining('tombstones') });
  await source.storage.alterTopic('t', { deleteRetentionMs: 3_600_000 });
  await put(source, 'key', null);
  await second.resume('t');
  await expect.poll(() => target.storage.topic('t').mirror.keyCheck).toBeUndefined();
  await second.promote(['t']);
});

test('compaction without a deletion raises no alarm', async () => {
  const { target, mirror } = await afterOutage('new');
  await mirror.caughtUp('t');
  await expect.poll(() => target.storage.topic('t').mirror.keyCheck).toBeUndefined();
  expect((await mirror.control.verify({})).answer).toBe('equal');
});

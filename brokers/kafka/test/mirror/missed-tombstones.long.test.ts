import { encodeBatch, systemClock } from '@robustmq/core';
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

test.each(['source', 'target'])('a promotion finds what the %s compacted before that was turned off', async (name) => {
  // a mirror compacts only records that are an hour old
  const clock = { ...systemClock, wall: () => systemClock.wall() - 7_200_000 };
  const open = (side) =>
    Side.open({
      ...(side === 'source' && { clock }),
      tuning: { maintenanceIntervalMs: side === name ? 20 : 3_600_000 },
    });
  const sides = { source: await open('source'), target: await open('target') };
  const { source, target } = sides;
  await source.storage.createTopic('t', { overrides: { ...COMPACTED, cleanup: 'delete' } });
  for (const value of ['old', 'new']) await put(source, 'key', value);
  const mirror = startMirror(source, target);
  await mirror.caughtUp('t');
  if (name === 'source') await target.storage.alterTopic('t', { cleanup: 'delete' });
  await sides[name].storage.alterTopic('t', { cleanup: 'compact' });
  await mirror.reaches('t', {
    settingsNotTaken: expect.arrayContaining([expect.objectContaining({ name: 'cleanup.policy' })]),
  });
  await expect
    .poll(() => put(source, 'busy', 'busy').then(async () => (await sides[name].records('t'))[0][0]))
    .toBe('1:new');
  await sides[name].storage.alterTopic('t', { cleanup: 'delete' });
  await expect(mirror.promote(['t'])).rejects.toThrow('differs at offset 0');
});

test.each([0, 3_600_000])('an expired record equals its tombstone, which lasts %i ms', async (deleteRetentionMs) => {
  const source = await Side.open({ tuning: { maintenanceIntervalMs: 20 } });
  const target = await Side.open({ tuning: { maintenanceIntervalMs: 3_600_000 } });
  await source.storage.createTopic('t', { overrides: { ...COMPACTED, deleteRetentionMs } });
  await put(source, 'key', 'old');
  const mirror = startMirror(source, target);
  await mirror.caughtUp('t');
  await mirror.close();
  await source.storage.alterTopic('t', { messageTtlMs: 1 });
  const first = () => put(source, 'busy', 'busy').then(async () => (await source.records('t'))[0][0]);
  await expect.poll(first).not.toMatch(deleteRetentionMs ? /old/ : /^0:/);
  expect((await target.records('t'))[0][0]).toBe('0:old');
  const next = startMirror(source, target);
  expect(await next.control.verify({})).toMatchObject({ answer: 'equal' });
  await expect.poll(() => target.storage.topic('t').mirror.keyCheck).toBeUndefined();
  // without the expiry, the copy's record has a value again
  await source.storage.alterTopic('t', { messageTtlMs: -1 });
  await expect(next.promote(['t'])).rejects.toThrow('differs at offset 0');
});

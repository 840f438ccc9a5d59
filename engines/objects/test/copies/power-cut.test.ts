import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { HOUR, MINUTE } from '../year/skipping-clock.ts';
import { Installation } from './installation.ts';

test.each([
  ['objects', { engine: 'warm' }],
  ['objects', { archive: { to: 'warm', after: HOUR } }],
  ['files', { archive: { to: 'warm', after: HOUR } }],
])('a power cut does not delay the deletion of a topic from a store of %s, with %j', async (kind, overrides) => {
  const site = new Installation(new SeededRandom(1), { warm: kind });
  const { clock, stores } = site;
  const skip = async (ms) => {
    for (let step = 0; step < 6; step++) await clock.skipTo(clock.monotonic() + ms / 6);
  };
  const stored = () => [...stores.get('warm').bucket.objects.keys()].filter((key) => /\/(seg|log|pack)\//.test(key));
  await site.format();
  await site.boot();
  await clock.run(site.running[0].storage.createTopic('t', { overrides }));
  await clock.run(
    site.shard('t', 0).shard.append([encodeBatch([{ timestamp: 1, key: null, value: Buffer.from('deleted') }])]),
  );
  await skip(3 * HOUR);
  site.kill();
  const rebooted = await site.copy();
  await rebooted.boot();
  await rebooted.pass(MINUTE);
  expect(stored()).not.toEqual([]);
  await clock.run(rebooted.running[0].storage.deleteTopic('t'));
  await skip(HOUR);
  expect(stored()).toEqual([]);
  rebooted.kill();
});

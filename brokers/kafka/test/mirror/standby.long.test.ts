import { systemClock } from '@robustmq/core';
import { getTopicHold, holdAnnotations } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import { fakeAuthorizer } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { upkeep } from '../../../../core/src/shard/upkeep/upkeep.ts';
import { batch } from '../../../../core/test/storage/harness.ts';
import { detailsOf } from '../../src/mirror/source-details.ts';
import { settingsNotTaken, settingsOf } from '../../src/mirror/topic-settings.ts';
import { following, Side, startMirror } from './sides.ts';

const DAY = 86_400_000;

test('records expire by their arrival at a source of ours, whatever their timestamps', async () => {
  let skipped = 0;
  const clock = {
    ...systemClock,
    wall: () => systemClock.wall() + skipped,
    monotonic: () => systemClock.monotonic() + skipped,
  };
  const [source, target] = [await Side.open({ clock }), await Side.open({ clock })];
  await source.storage.createTopic('t', { overrides: { retention: { ms: 7.5 * DAY } } });
  await source.write('t', ['a']);
  await source.shard('t').log.rollNow();
  skipped += 3 * DAY;
  await source.write('t', ['b']);
  skipped += 3 * DAY;
  const mirror = startMirror(source, target);
  await mirror.caughtUp('t');
  await mirror.promote(['t'], { force: true });
  for (const kept of [['0:a', '1:b'], ['1:b'], []]) {
    for (const side of [source, target]) {
      await upkeep(side.shard('t').log);
      expect(await side.records('t')).toEqual([kept]);
    }
    skipped += 3 * DAY;
  }
});

test("no producer of a standby, or of its standby, has the id of a source's producer", async () => {
  const { source, target, mirror } = await following();
  const next = await Side.open();
  await next.storage.allocateProducerId();
  const sides = [source, target, next];
  await mirror.promote(['t'], { force: true });
  const second = startMirror(target, next);
  await second.caughtUp('t');
  const ids = [];
  for (const { storage } of [...sides, ...sides]) ids.push(await storage.allocateProducerId());
  await second.promote(['t'], { force: true });
  for (const id of ids) await next.shard('t').append([batch(['v'], { id, epoch: 0, sequence: 0 })]);
  expect((await next.records('t'))[0]).toHaveLength(3 + ids.length);

  await second.close();
  await next.stop();
  await next.start();
  expect(await next.storage.allocateProducerId()).toBe(ids[2] + 1000);
});

test('settings and annotations follow the source, and its stores are listed', async () => {
  const { source, target, mirror } = await following();
  const settings = { keySchema: 'k', schemaFraming: 'plain', messageTtlMs: 5, deadLetterTopic: 'd', maxDeliveries: 2 };
  const annotations = { 'queue.dead-letter-author': '{"name":"ann"}', 'plugin.note': 'n' };
  await source.storage.alterTopic('t', {
    ...settings,
    archive: { to: 'other' },
    annotations: { ...annotations, 'robust.guarded': 'true' },
  });
  await mirror.reaches('t', { settingsNotTaken: [{ name: 'archive.to', value: 'other' }] });
  expect(target.storage.topic('t')).toMatchObject({ settings, annotations });
  expect(target.storage.topic('t').annotations['robust.guarded']).toBeUndefined();
  await source.storage.alterTopic('t', { keySchema: null });
  await expect.poll(() => target.storage.topic('t').settings.keySchema).toBeUndefined();
  const own = await target.storage.alterTopic('t', { deadLetterTopic: 'mine' });
  expect(own.annotations['queue.dead-letter-author']).toBeUndefined();
});

test("a queue's mirror keeps what waits, and drops what the source has finished", async () => {
  const { source, target, mirror } = await following();
  await source.storage.alterTopic('t', { annotations: holdAnnotations({ id: 'q', name: 'q' }) });
  await expect.poll(() => getTopicHold(target.storage.topic('t'))).toBeDefined();
  await source.shard('t').trim(1);
  await expect.poll(() => target.records('t')).toEqual([['1:b', '2:c']]);
  await target.storage.alterTopic('t', { retention: { ms: 0 } });
  await target.shard('t').log.rollNow();
  await upkeep(target.shard('t').log);
  expect(await target.records('t')).toEqual([['1:b', '2:c']]);

  await target.storage.alterTopic('t', { retention: { ms: -1 } });
  await expect.poll(() => target.shard('t').topic.settings.retention.ms).toBe(-1);
  await source.shard('t').trim(2);
  await expect.poll(() => target.shard('t').log.store.head.mirror.sourceStart).toBe(2);
  await mirror.promote(['t'], { force: true });
  expect(await target.records('t')).toEqual([['1:b', '2:c']]);
  expect(getTopicHold(target.storage.topic('t')).from).toEqual([2]);
});

test('a source that does not tell its settings is named, and its queues are inferred', async () => {
  const authorizer = fakeAuthorizer((_, operation, { type }) => type !== 'cluster' || operation !== 'describe');
  const { source, target, mirror } = await following({ context: { authorizer } });
  await source.storage.alterTopic('t', { retention: { ms: -1, bytes: -1 }, messageTtlMs: -1, deadLetterTopic: 'd' });
  await expect.poll(() => getTopicHold(target.storage.topic('t'))?.isRestored).toBe(true);
  await mirror.reaches('t', { settingsNotTaken: [{ name: expect.stringContaining('deadLetterTopic') }] });
  expect((await mirror.status()).sources[0].notCopied).toContain('any users');
  // such a source does not rule out any kind of state
  await source.write('t', ['a']);
  await expect(mirror.control.promote({ source: 'old' })).rejects.toThrow(
    /may hide groups.*may not be empty.*whether it has MQTT sessions.*let the mirror's user describe the cluster/,
  );
});

test.each([
  ['max.message.bytes', '2000000000', { maxMessageBytes: 1000 }],
  ['confluent.value.schema.validation', 'true', { valueSchema: 'none' }],
  ['cleanup.policy', 'other', { cleanup: 'delete' }],
])('%s=%s is a difference until the topic has a setting of its own', async (name, value, own) => {
  const { storage } = await Side.open();
  const ordinary = {
    'max.compaction.lag.ms': '9223372036854775807',
    'message.format.version': '0.10.2',
    'message.timestamp.type': 'LogAppendTime',
    'min.insync.replicas': '3',
    'retention.bytes': '-2',
  };
  const configs = Object.entries({ ...ordinary, [name]: value }).map(([name, value]) => ({ name, value }));
  const described = { shards: 1, settings: settingsOf(configs), details: detailsOf(configs) };
  const topic = await servicesOf(storage).mirrors.create(
    't',
    { source: 'old', clusterId: 'c', topicId: '' },
    described,
  );
  const differences = (of) => settingsNotTaken(configs, of).filter(({ isDifference }) => isDifference);
  expect(differences(topic)).toMatchObject([{ name }]);
  const inherited = settingsNotTaken(
    configs.map((one) => ({ ...one, isDefault: true })),
    topic,
  );
  expect(inherited.some(({ isDifference }) => isDifference)).toBe(name !== 'max.message.bytes');
  expect(differences(await storage.alterTopic('t', own))).toEqual([]);
});

test.each([
  ['robustmq.setting.valueSchema', '7'],
  ['robustmq.annotation.robust.hold', 'null'],
  ['robustmq.annotation.robust.hold', '{'],
])('%s=%s from a source is refused', (name, value) => {
  expect(() =>
    detailsOf([
      { name: 'robustmq.setting.maxMessageBytes', value: '1' },
      { name, value },
    ]),
  ).toThrow();
});

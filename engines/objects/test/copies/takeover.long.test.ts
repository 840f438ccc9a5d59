import { encodeBatch, StorageError } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { skipShards } from '../../../../core/src/recovery/lost-commits.ts';
import { skipsFor } from '../../../../core/src/recovery/skips.ts';
import { at as copied, marker, mirrorOn } from '../../../../core/test/mirror/source-log.ts';
import { consume } from '../../../../core/test/storage/consume.ts';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { NO_FAULTS } from '../support/fault-profile.ts';
import { HOUR, MINUTE } from '../year/skipping-clock.ts';
import { Installation } from './installation.ts';

const ARCHIVED = { engine: 'hot', archive: { to: 'warm', after: HOUR } };
const COMPACTED = { ...ARCHIVED, cleanup: 'compact', maxCompactionLagMs: HOUR };
const DISKS = [
  ['this node', undefined],
  ['another node', () => {}],
];

const storageOf = (site) => site.running[0].storage;
const create = (site, name, more = {}) =>
  site.clock.run(storageOf(site).createTopic(name, { overrides: { engine: 'warm', ...more } }));

function write(site, name, ...texts) {
  const records = texts.map((text) => ({ timestamp: 1, key: Buffer.from(text), value: Buffer.from(text) }));
  return site.clock.run(site.shard(name, 0).shard.append([encodeBatch(records)]));
}

/** The length of the text numbers the producer's transactions. */
async function commit(site, name, text, ending = {}) {
  const { shard } = site.shard(name, 0);
  const key = Buffer.from(text);
  const options = { producer: { id: 1, epoch: 0, sequence: text.length - 1 }, transactional: true };
  await site.clock.run(shard.append([encodeBatch([{ timestamp: 1, key, value: key }], options)]));
  const end = { producerId: 1, producerEpoch: 0, outcome: 'commit', transaction: text.length };
  if (ending) await site.clock.run(shard.endTransaction({ ...end, ...ending }));
}

async function read(site, name) {
  const { shard } = site.shard(name, 0);
  return [...(await site.clock.run(shard.offsets().then(({ logStart }) => consume(shard, logStart)))).newest.keys()];
}

async function skip({ clock }, hours) {
  for (let hour = 0; hour < hours; hour++) await clock.skipTo(clock.monotonic() + HOUR);
}

async function takeOver(site, from, waitMs = MINUTE) {
  from.kill();
  onTestFinished(() => site.kill());
  await site.boot(site.clock.wall() + 1);
  await site.pass(waitMs);
}

async function bootWithoutStore(site, from, work) {
  from.kill();
  const store = site.stores.get('warm');
  store.weather = { ...NO_FAULTS, lost: 1 };
  await site.boot();
  await work();
  store.weather = NO_FAULTS;
}

describe.each(['objects', 'files'])('in a store of %s', (kind) => {
  async function open() {
    const site = new Installation(new SeededRandom(1), { warm: kind });
    await site.format();
    await site.boot();
    return site;
  }

  test.each([false, true])('open segments survive a takeover (given back: %s)', async (isGivenBack) => {
    const original = await open();
    for (const name of ['used', 'empty']) await create(original, name);
    await write(original, 'used', 'before');
    const backup = await original.copy();
    await create(original, 'newer');
    const told = { used: ['before', 'after'], empty: ['after'], newer: ['after'] };
    for (const name of Object.keys(told)) await write(original, name, 'after');
    await original.pass(2 * MINUTE);
    await takeOver(backup, original);
    for (const name of Object.keys(told)) await write(backup, name, 'last');
    if (isGivenBack) await takeOver(original, backup);
    const site = isGivenBack ? original : backup;
    await skip(site, 30);
    for (const [name, keys] of Object.entries(told)) expect(await read(site, name), name).toEqual([...keys, 'last']);
  });

  test('a takeover applies no retention to a topic that became compacted', async () => {
    const original = await open();
    await create(original, 't', { retention: { ms: HOUR } });
    await write(original, 't', 'before');
    const backup = await original.copy();
    await original.clock.run(storageOf(original).alterTopic('t', { cleanup: 'compact' }));
    await skip(original, 2);
    await takeOver(backup, original);
    await skip(backup, 2);
    expect(await read(backup, 't')).toEqual(['before']);
  });

  test('a topic comes back that a copy on another host has deleted while the original was down', async () => {
    const original = await open();
    await create(original, 't');
    await write(original, 't', 'kept');
    original.kill();
    const copy = Object.assign(await original.copy(), { host: 'two' });
    await copy.boot();
    await copy.pass(MINUTE);
    await copy.clock.run(storageOf(copy).deleteTopic('t'));
    await skip(copy, 4);
    await takeOver(original, copy);
    expect(await read(original, 't')).toEqual(['kept']);
  });

  test('a backup keeps its local copy of records that the original has erased from the archive', async () => {
    const original = await open();
    await create(original, 't', { engine: 'hot', archive: { to: 'warm', after: HOUR, keepLocal: 10 * HOUR } });
    await write(original, 't', 'kept');
    await skip(original, 4);
    const backup = await original.copy();
    await original.clock.run(original.shard('t', 0).shard.trim(1));
    await skip(original, 30);
    await takeOver(backup, original);
    await skip(backup, 3);
    expect(await read(backup, 't')).toEqual(['kept']);
  });

  test('a later backup shows its transactions, although an earlier one has hidden them', async () => {
    const original = await open();
    await create(original, 't');
    const backups = [];
    for (const text of ['a', 'bb']) {
      await commit(original, 't', text);
      backups.push(await original.copy());
    }
    await commit(original, 't', 'ccc');
    await original.pass(MINUTE);
    await takeOver(backups[0], original);
    expect(await read(backups[0], 't')).toEqual(['a']);
    await takeOver(backups[1], backups[0]);
    expect(await read(backups[1], 't')).toEqual(['a', 'bb']);
  });

  test('transactions come back that a regretted takeover has hidden and compacted away', async () => {
    const original = await open();
    await create(original, 't', { cleanup: 'compact', maxCompactionLagMs: HOUR });
    await commit(original, 't', 'a');
    const backup = await original.copy();
    await commit(original, 't', 'bb');
    await original.pass(MINUTE);
    await takeOver(backup, original);
    await write(backup, 't', 'last');
    await skip(backup, 5);
    await takeOver(original, backup);
    await skip(original, 30);
    expect(await read(original, 't')).toEqual(['a', 'bb', 'last']);
  });

  test.each([[[]], [['before']]])('newer records follow %j after the recovery of a single member', async (before) => {
    const original = await open();
    const { id } = await create(original, 't', ARCHIVED);
    for (const text of before) await write(original, 't', text);
    await skip(original, 4);
    const backup = await original.copy();
    await write(original, 't', 'after');
    await skip(original, 4);
    await skipShards(backup, [{ topicId: id, shard: 0 }], skipsFor('recover'));
    await takeOver(backup, original);
    expect(await read(backup, 't')).toEqual([...before, 'after']);
  });

  describe.each(DISKS)('with the disk on %s', (_, beforeRemoteCall) => {
    test.each([
      ['whole', ARCHIVED, [['theirs'], ['more']]],
      ['compacted in part', COMPACTED, [['a', 'b'], ['a']]],
      ['compacted away', COMPACTED, [['a'], ['a'], ['a']]],
      ['compacted from the start', COMPACTED, [['a'], ['b'], ['a']]],
    ])('a backup keeps what it has acknowledged without the store, whose records are %s', async (_, settings, sent) => {
      const original = await open();
      await create(original, 't', settings);
      await original.pass(MINUTE);
      const backup = Object.assign(await original.copy(), { beforeRemoteCall });
      for (const texts of sent) await write(original, 't', ...texts);
      await skip(original, 4);
      await bootWithoutStore(backup, original, () => write(backup, 't', 'own', 'too'));
      await takeOver(backup, backup);
      expect(await read(backup, 't')).toEqual(['own', 'too']);
    });

    test.each([[['a']], [['a', 'b']]])('newer records follow after compaction has replaced %j', async (keys) => {
      const original = await open();
      await create(original, 't', COMPACTED);
      await write(original, 't', 'a', 'b');
      const backup = Object.assign(await original.copy(), { beforeRemoteCall });
      await write(original, 't', ...keys, 'c');
      await skip(original, 4);
      await takeOver(backup, original);
      expect((await read(backup, 't')).sort()).toEqual(['a', 'b', 'c']);
    });
  });

  test.each(['has lost it', 'is down'])(
    'a second takeover keeps the copy of a segment whose node %s',
    async (state) => {
      const original = await open();
      await create(original, 't', COMPACTED);
      await write(original, 't', 'kept');
      await original.clock.run(original.shard('t', 0).shard.log.drain());
      const [first, second] = [await original.copy(), await original.copy()];
      original.kill();
      await original.boot();
      await skip(original, 4);
      await takeOver(first, original);
      for (const { id } of await second.segments()) await second.hot.delete(id);
      second.beforeRemoteCall = () => {
        if (state === 'is down') throw new StorageError('NODE_DOWN', 'no answer', { retryable: true });
      };
      await takeOver(second, first);
      expect(await read(second, 't')).toEqual(['kept']);
    },
  );

  test('a mirror that began and was promoted after the backup fetches what the store lacks', async () => {
    const original = await open();
    const { clock } = original;
    await original.pass(MINUTE);
    const backup = await original.copy();
    const { shard, promote } = await clock.run(mirrorOn(storageOf(original)));
    await clock.run(storageOf(original).alterTopic('t', ARCHIVED));
    await clock.run(shard.copy([copied(0, 'a')], { from: 0 }));
    await clock.run(promote());
    await takeOver(backup, original);
    const resumed = backup.shard('t', 0).shard;
    await clock.run(resumed.copy([copied(0, 'a')], { from: 0 }));
    expect(await clock.run(readAll(resumed))).toEqual(['0:a']);
    expect(resumed.topic.mirror).toMatchObject({ state: 'following', hasOwnRetention: false });
  });

  test.each([true, false])('labels have a promotion only until a manifest does (listed: %s)', async (isListed) => {
    const original = await open();
    const { clock } = original;
    await create(original, 'neighbor');
    await original.pass(MINUTE);
    const backup = await original.copy();
    await clock.run((await clock.run(mirrorOn(storageOf(original)))).promote());
    const { promoted } = await clock.run(storageOf(original).alterTopic('t', { engine: 'warm' }));
    if (isListed) await original.pass(3 * MINUTE);
    await write(original, 't', 'own');
    original.kill();
    const [{ reader }] = await clock.run(original.tiers());
    const [{ label }] = await clock.run(reader.appendedSegments());
    expect(JSON.parse(label).topic.promoted).toEqual(isListed ? undefined : promoted);
    await takeOver(backup, original);
    expect(storageOf(backup).topic('t').promoted).toEqual(promoted);
    expect(await read(backup, 't')).toEqual(['own']);
  });

  test('a mirror that began after the backup follows again, and one that was promoted does not', async () => {
    const original = await open();
    const { clock } = original;
    const follow = async (name) => {
      const mirror = await clock.run(mirrorOn(storageOf(original), name));
      await clock.run(storageOf(original).alterTopic(name, { engine: 'warm' }));
      await clock.run(mirror.shard.copy([copied(0, 'a')], { from: 0 }));
      return mirror;
    };
    const { promote } = await follow('promoted');
    const backup = await original.copy();
    await clock.run(promote());
    await follow('newer');
    await original.pass(MINUTE);
    await takeOver(backup, original);
    await write(backup, 'promoted', 'own');
    const { shard } = backup.shard('newer', 0);
    await clock.run(shard.copy([copied(1, 'b')], { from: 1 }));
    expect(await clock.run(readAll(shard))).toEqual(['0:a', '1:b']);
    expect(shard.topic.mirror).toMatchObject({ state: 'following', hasOwnRetention: false });
  });

  test.each([
    ["is a broker's own, such as a dead letter", { transaction: undefined }, undefined],
    ['has positions that do not go back', {}, 'warm'],
  ])('a newer transaction stays visible if it %s', async (_, ending, engine) => {
    const original = await open();
    await create(original, 't');
    if (engine) {
      await original.clock.run(storageOf(original).internalTopic('__groups'));
      await original.clock.run(storageOf(original).alterTopic('__groups', { engine }));
    }
    const backup = await original.copy();
    await commit(original, 't', 'a', ending);
    await original.pass(MINUTE);
    await takeOver(backup, original);
    expect(await read(backup, 't')).toEqual(['a']);
  });

  test.each(DISKS)('an abort marker written on %s without the store costs no records', async (_, beforeRemoteCall) => {
    const original = await open();
    await create(original, 't', ARCHIVED);
    await commit(original, 't', 'a', null);
    await original.pass(MINUTE);
    const backup = Object.assign(await original.copy(), { beforeRemoteCall });
    const end = (site, outcome) =>
      site.clock.run(
        site.shard('t', 0).shard.endTransaction({ producerId: 1, producerEpoch: 0, outcome, transaction: 1 }),
      );
    await end(original, 'commit');
    await write(original, 't', 'later');
    await skip(original, 4);
    await bootWithoutStore(backup, original, async () => {
      await end(backup, 'abort');
      await backup.clock.run(backup.shard('t', 0).shard.log.drain());
    });
    await takeOver(backup, backup);
    expect(await read(backup, 't')).toEqual(['later']);
  });

  test('the first manifest after a takeover has the open segment of a topic that the original has deleted', async () => {
    const original = await open();
    for (const name of ['t', 'neighbor']) await create(original, name);
    const sent = () => [encodeBatch([{ timestamp: 1, key: Buffer.from('a'), value: Buffer.from('a') }])];
    await original.clock.run(
      Promise.all(['t', 'neighbor'].map((name) => original.shard(name, 0).shard.append(sent()))),
    );
    const backup = await original.copy();
    await original.clock.run(storageOf(original).deleteTopic('t'));
    await original.pass(MINUTE);
    await takeOver(backup, original, 5000);
    expect(await read(await backup.restored(backup.random), 't')).toEqual(['a']);
  });

  test.each([true, false])(
    'a promotion after the backup costs no copied transaction (in the store: %s)',
    async (isStored) => {
      const original = await open();
      const { clock } = original;
      const { shard, promote } = await clock.run(mirrorOn(storageOf(original)));
      await clock.run(storageOf(original).alterTopic('t', isStored ? { engine: 'warm' } : ARCHIVED));
      const backup = await original.copy();
      const key = Buffer.from('a');
      const options = { producer: { id: 1, epoch: 0, sequence: 0 }, transactional: true };
      const batches = () => [
        encodeBatch([{ timestamp: 1, key, value: key }], options),
        marker(1, 1, 'commit', { transaction: 1 }),
      ];
      await clock.run(shard.copy(batches(), { from: 0 }));
      await clock.run(promote());
      await original.pass(MINUTE);
      await takeOver(backup, original);
      if (!isStored) await clock.run(backup.shard('t', 0).shard.copy(batches(), { from: 0 }));
      expect(await read(backup, 't')).toEqual(['a']);
    },
  );

  test('a backup from the last moment before a crash takes over like any other', async () => {
    const original = await open();
    await create(original, 't');
    await write(original, 't', 'before');
    await original.pass(MINUTE + 1000);
    const backup = await original.copy();
    await write(original, 't', 'after');
    await takeOver(backup, original);
    expect(await read(backup, 't')).toEqual(['before', 'after']);
  });

  test('a mirror fetches its records again from the first one that the store lacks', async () => {
    const original = await open();
    const { clock } = original;
    await original.pass(MINUTE);
    const backup = await original.copy();
    const { shard } = await clock.run(mirrorOn(storageOf(original)));
    await clock.run(shard.copy([copied(0, 'a')], { from: 0 }));
    await clock.run(storageOf(original).alterTopic('t', { engine: 'warm' }));
    await clock.run(shard.copy([copied(1, 'b')], { from: 1 }));
    await takeOver(backup, original);
    const resumed = backup.shard('t', 0).shard;
    await clock.run(resumed.copy([copied(0, 'a'), copied(1, 'b')], { from: 0 }));
    expect(await clock.run(readAll(resumed))).toEqual(['0:a', '1:b']);
  });

  test('records that a regretted takeover has deleted come back', async () => {
    const original = await open();
    await create(original, 't');
    await write(original, 't', 'sealed');
    await original.clock.run(original.shard('t', 0).shard.log.rollNow());
    await write(original, 't', 'open');
    const backup = await original.copy();
    await original.pass(2 * MINUTE);
    await takeOver(backup, original);
    const { base } = await write(backup, 't', 'last');
    await backup.clock.run(backup.shard('t', 0).shard.trim(base));
    await skip(backup, 3);
    await takeOver(original, backup);
    await skip(original, 30);
    expect(await read(original, 't')).toEqual(['sealed', 'open', 'last']);
  });
});

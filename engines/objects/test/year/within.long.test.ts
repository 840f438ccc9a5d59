import { encodeBatch, StorageError } from '@robustmq/core';
import { describe, expect, it, vi } from 'vitest';
import { sweepCopies } from '../../../../core/src/shard/upkeep/rewrite.ts';
import { NO_FAULTS } from '../support/fault-profile.ts';
import { DAY, HOUR, MINUTE } from './skipping-clock.ts';
import { ARCHIVE, withinWorld } from './within-world.ts';

describe('the setting archive.within', () => {
  it.each([
    [{ archive: { within: 4999 } }, 'from 5000 to 3600000'],
    [{ archive: { within: HOUR + 1 } }, 'from 5000 to 3600000'],
    [{ archive: { to: 'none', within: MINUTE } }, 'archive.to is none'],
    [{ archive: { to: 'cold' } }, 'minimum storage duration'],
    [{ archive: { to: 'cold' }, cleanup: 'compact' }, 'minimum storage duration'],
  ])('refuses %j', async (changes, message) => {
    const { cluster, clock, storage } = await withinWorld();
    cluster.running[0].engines.get('cold').hasMinimumDuration = true;
    await expect(clock.run(storage.alterTopic('t', changes))).rejects.toThrow(message);
  });

  it('lowers only the default of keepLocal, and can be turned off', async () => {
    const { clock, storage } = await withinWorld();
    const alter = async (archive) => (await clock.run(storage.alterTopic('t', { archive }))).settings.archive;
    expect(await alter({})).toMatchObject({ within: MINUTE, keepLocal: 2 * MINUTE });
    expect(await alter({ within: -1 })).toEqual({ to: 'lake', after: 10 * MINUTE, keepLocal: HOUR });
    expect(await alter({ within: MINUTE, keepLocal: HOUR })).toMatchObject({ keepLocal: HOUR });
  });
});

describe('rounds', { timeout: MINUTE }, () => {
  it('archive all shards in one object, and then leave idle shards alone', async () => {
    const { cluster, lake, write, round, pass, objects, archivedRecords, local } = await withinWorld({ shards: 50 });
    await write(['a', 'b']);
    await round();
    expect([await archivedRecords(), objects().length, (await local('OPEN')).length]).toEqual([100, 1, 50]);
    await pass(5 * MINUTE);
    expect([...(await local('OPEN')), ...(await local('DELETING'))]).toEqual([]);
    const before = [lake.requests, await cluster.segments()];
    await pass(2 * MINUTE);
    expect([lake.requests, await cluster.segments()]).toEqual(before);
  });

  it('share objects only among equal retentions', async () => {
    const { clock, storage, write, round, objects } = await withinWorld();
    await clock.run(storage.createTopic('same', { overrides: { archive: ARCHIVE } }));
    await clock.run(storage.createTopic('short', { overrides: { archive: ARCHIVE, retention: { ms: DAY } } }));
    for (const topic of ['t', 'same', 'short']) await write(['x'.repeat(1_500_000)], topic);
    await round();
    expect(
      objects()
        .map((key) => key.includes('/shared/'))
        .sort(),
    ).toEqual([false, true]);
  });

  it('merge each window into one object, with requests that do not grow with the shards', async () => {
    const { cluster, lake, write, round, pass, objects, read } = await withinWorld({ shards: 10 });
    const getsBefore = lake.byMethod.GET;
    for (let i = 0; i < 16; i++) await write(['x'.repeat(10_000)]).then(round);
    await pass(9 * MINUTE);
    expect(objects().length).toBeLessThanOrEqual(3);
    expect(await cluster.archived()).toHaveLength(10 * objects().length);
    expect(lake.byMethod.GET - getsBefore).toBeLessThan(60);
    expect(await read(9)).toHaveLength(16);
  });

  it.each(['slowDown', 'lost'])('stop sealing while the bucket is down (%s), and catch up', async (fault) => {
    const { lake, write, round, local, archivedRecords } = await withinWorld();
    lake.weather = { ...NO_FAULTS, [fault]: 1 };
    for (let i = 0; i < 6; i++) await write(['a']).then(round);
    expect(await local()).toMatchObject([{ base: 0, end: 1 }]);
    lake.weather = NO_FAULTS;
    await round().then(round);
    expect(await archivedRecords()).toBe(6);
  });

  it('archive a segment only once if the disk has no room for its successor', async () => {
    const { cluster, write, round, local, read } = await withinWorld();
    await write(['a', 'b']);
    const error = new StorageError('DISK_FULL', 'no space', { outcome: 'none' });
    vi.spyOn(cluster.running[0].engines.get('hot').engine, 'create').mockRejectedValueOnce(error);
    await round();
    await write(['c']);
    expect([await local(), await read()]).toEqual([[], ['0:a', '1:b', '2:c']]);
  });

  it('keep their copy if a sweep runs just before its swap', async () => {
    const { shard, write, round, pass, read } = await withinWorld();
    await write(['a']);
    const { log } = shard();
    const change = log.change.bind(log);
    vi.spyOn(log, 'change').mockImplementationOnce((plan) => sweepCopies(log).then(() => change(plan)));
    await round().then(() => pass(5 * MINUTE));
    expect(await read()).toEqual(['0:a']);
  });

  it('hold at most 64 MiB while the bucket hangs', async () => {
    const { cluster, lake, write, round, archivedRecords } = await withinWorld({ shards: 10 });
    await write(['x'.repeat(8_000_000)]);
    lake.weather = { ...NO_FAULTS, lost: 1 };
    const ingest = vi.spyOn(cluster.running[0].engines.get('lake').engine, 'ingest');
    await round();
    expect(ingest).toHaveBeenCalledTimes(8);
    lake.weather = NO_FAULTS;
    await round();
    expect(await archivedRecords()).toBe(10);
  });

  it('continue while a colder tier hangs', async () => {
    const archive = { ...ARCHIVE, tiers: [{ to: 'cold', after: 2 * MINUTE }] };
    const { cluster, write, round, archivedRecords } = await withinWorld({ overrides: { archive } });
    cluster.stores.get('cold').weather = { ...NO_FAULTS, lost: 1 };
    for (let i = 1; i <= 12; i++) {
      await write(['a']).then(round);
      expect(await archivedRecords()).toBe(i);
    }
  });

  it('wait for an open transaction, without sealing again', async () => {
    const { clock, shard, write, round, pass, untilRound, local, archivedRecords } = await withinWorld();
    const producer = { id: 7, epoch: 0, sequence: 0 };
    const batch = encodeBatch([{ timestamp: 1, key: null, value: null }], { producer, transactional: true });
    await clock.run(shard().append([batch], { transaction: 1 }));
    for (let i = 0; i < 3; i++) await write(['a']).then(round);
    expect([(await local()).length, await archivedRecords()]).toEqual([1, 0]);
    await pass(untilRound() + 1000);
    await clock.run(shard().endTransaction({ producerId: 7, producerEpoch: 0, transaction: 1, outcome: 'commit' }));
    await pass(3000);
    expect(await archivedRecords()).toBe(2);
    await round();
    expect(await archivedRecords()).toBe(5);
  });

  it('archive the records of a topic that gets the setting later', async () => {
    const { clock, storage, write, round, archivedRecords } = await withinWorld({ overrides: { archive: {} } });
    await write(['a']);
    await clock.run(storage.alterTopic('t', { archive: ARCHIVE }));
    await round();
    expect(await archivedRecords()).toBe(1);
  });

  it('archive the tail after a failover, without further traffic', async () => {
    const { cluster, write, round, archivedRecords } = await withinWorld({ shards: 6, nodes: 3 });
    await write(['a', 'b']);
    cluster.shard('t', 1).process.kill();
    await round();
    expect(await archivedRecords()).toBe(12);
  });

  it('archive the tail after a kill at any step of a round, without further traffic', async () => {
    for (let calls = 0, isDone = false; !isDone; calls += 2) {
      const { cluster, write, round, pass, untilRound, archivedRecords, read } = await withinWorld();
      await write(['a', 'b']);
      await pass(untilRound() - 1);
      const [{ process }] = cluster.running;
      process.callsLeft = calls;
      await pass(2000);
      isDone = process.isRunning;
      process.kill();
      await cluster.start(1);
      await round();
      expect([calls, await archivedRecords(), await read()]).toEqual([calls, 2, ['0:a', '1:b']]);
    }
  });
});

import { encodeBatch, StorageError } from '@robustmq/core';
import { holdAnnotations } from '@robustmq/core/internal/settings';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { servicesOf } from '../../src/storage/services.ts';
import { ArchiveWorld } from './archive-world.ts';

const DAY = 86_400_000;
const BUILT_IN = { retention: { ms: 7 * DAY, bytes: -1 } };
const textOf = ({ value }) => Buffer.from(value).toString();
const keyOf = ({ key }) => Buffer.from(key).toString();

/** The topic `t` has `segments` segments of ten records. The record at offset N has the key N. */
async function open({ overrides = {}, segments = 4 } = {}) {
  const world = await ArchiveWorld.open(BUILT_IN);
  onTestFinished(() => world.close());
  await world.node.storage.createTopic('t', { overrides });
  const shard = await world.shard();
  for (let base = 0; base < 10 * segments; base += 10) {
    const records = Array.from({ length: 10 }, (_, at) => `${base + at}`);
    const padding = [{ key: 'padding', value: Buffer.alloc(100) }];
    await shard.append([
      encodeBatch(
        records.map((id) => ({ timestamp: 1, key: Buffer.from(id), value: Buffer.from(id), headers: padding })),
      ),
    ]);
    await shard.log.rollNow();
  }
  const site = {
    world,
    claims: [],
    failure: undefined,
    readers: () => servicesOf(world.node.storage).readers,
    register(kind = {}) {
      const claims = async ([{ topic }]) => {
        if (site.failure) throw site.failure;
        return site.claims.map((claim) => ({ topicId: topic.id, shard: 0, reader: 'r', ...claim }));
      };
      site.readers().register('test', { claims, ...kind });
    },
    /** Runs rounds that are far enough apart for the readers to be asked again. */
    async maintain(days = 0) {
      world.clock.shift += days * DAY;
      for (let round = 0; round < 4; round++) {
        monotonicShift += 3_600_000;
        await world.rounds(1);
      }
    },
    offsets: async () => (await world.read()).map((record) => Number.parseInt(record, 10)),
    held: () =>
      site
        .readers()
        .held.list()
        .map(({ reader }) => reader),
  };
  let monotonicShift = 0;
  world.clock.monotonic = () => performance.now() + monotonicShift;
  site.register();
  return site;
}

/** Every read that begins at or before this offset of its segment fails, until the mock is restored. */
async function damage({ world }, offset) {
  const { rows, environment } = (await world.shard()).log;
  const { id } = rows.find(({ end }) => offset < end);
  const use = environment.readers.use.bind(environment.readers);
  const damaged = (reader) => ({
    read: (from, options) =>
      from <= offset ? Promise.reject(new StorageError('CORRUPT', 'wrong checksum')) : reader.read(from, options),
  });
  return vi
    .spyOn(environment.readers, 'use')
    .mockImplementation((key, open, run) => use(key, open, (reader) => run(key === id ? damaged(reader) : reader)));
}

const wanting = (...offsets) => ({
  from: 0,
  wants: (record) => (offsets.includes(Number(keyOf(record))) ? 'device' : undefined),
});
const range = (from, to) => Array.from({ length: to - from }, (_, at) => from + at);

describe('the built-in retention', () => {
  test('deletes what no reader is owed', async () => {
    const site = await open();
    await site.maintain(6);
    expect(await site.offsets()).toEqual(range(0, 40));
    await site.maintain(2);
    expect(await site.offsets()).toEqual([]);
  });

  test('waits for a reader, names it, and follows it', async () => {
    const site = await open();
    site.claims = [{ from: 15, reader: 'queue "slow"' }, { from: 30 }];
    await site.maintain(90);
    expect([await site.offsets(), site.held()]).toEqual([range(10, 40), ['queue "slow"']]);
    const segments = await (await site.world.shard()).segments();
    expect(new Set(segments.flatMap(({ waitsFor = [] }) => waitsFor))).toContain('queue "slow"');
    site.claims = [{ from: 40 }];
    await site.maintain();
    expect([await site.offsets(), site.held()]).toEqual([[], []]);
  });

  test('keeps only the records that a reader wants, at their offsets, also after a restart', async () => {
    const site = await open();
    site.claims = [wanting(12, 13, 37)];
    await site.maintain(9);
    expect(await site.world.read()).toEqual(['12:12', '13:13', '37:37']);
    await site.world.restart();
    site.register();
    await site.world.fill(40, 1);
    site.claims = [wanting(37)];
    await site.maintain();
    expect([await site.world.read(), site.held()]).toEqual([['37:37', '40:v40'], ['device']]);
    site.claims = [];
    await site.maintain();
    expect([await site.world.read(), await site.world.leaked()]).toEqual([['40:v40'], []]);
  });

  test('frees what it can, and names the reader, while a copy does not fit; then it tries again', async () => {
    const site = await open();
    site.claims = [wanting(12, 25)];
    const { engine } = site.world.instances.get('hot');
    const ingest = vi.spyOn(engine, 'ingest').mockRejectedValue(new StorageError('DISK_FULL', 'the disk is full'));
    await site.maintain(9);
    expect([await site.offsets(), site.held()]).toEqual([range(10, 40), ['device']]);
    expect(ingest.mock.calls.map(([, { mayUseReserve }]) => mayUseReserve)).not.toContain(undefined);
    ingest.mockRestore();
    await site.maintain();
    expect(await site.offsets()).toEqual([12, 25]);
  });

  test('keeps a damaged segment that a reader may be owed, names the reader, and frees the others', async () => {
    const site = await open();
    site.claims = [wanting(12, 37)];
    const mock = await damage(site, 19);
    await site.maintain(9);
    expect(site.held()).toEqual(['r', 'device']);
    mock.mockRestore();
    expect(await site.offsets()).toEqual([...range(10, 20), 37]);
    await site.maintain();
    expect([await site.offsets(), site.held()]).toEqual([[12, 37], ['device']]);
  });

  test('keeps the wanted records below a queue, and all from the queue on', async () => {
    const site = await open();
    site.claims = [wanting(3), { from: 30 }];
    await site.maintain(9);
    expect(await site.offsets()).toEqual([3, ...range(30, 40)]);
  });

  test('keeps a wanted record that is archived in its tier', async () => {
    const site = await open({ overrides: { archive: { to: 'cold', after: DAY, keepLocal: 0 } } });
    site.claims = [wanting(12)];
    await site.maintain(2);
    await site.maintain(7);
    expect(await site.offsets()).toEqual([12]);
    expect(new Set((await site.world.shard()).log.rows.map(({ instance }) => instance))).toEqual(new Set(['cold']));
  });

  test('leaves no old value without the newer ones in a compacted topic', async () => {
    const site = await open({ overrides: { cleanup: 'compact,delete', minCompactionLagMs: 100 * DAY } });
    site.claims = [wanting(12)];
    await site.maintain(9);
    expect(await site.offsets()).toEqual(range(10, 40));
  });

  test('keeps committed records visible, and aborted ones hidden', async () => {
    const site = await open({ segments: 0 });
    const shard = await site.world.shard();
    for (const [sequence, ending] of ['commit', 'abort', 'commit', 'commit', 'abort', 'commit'].entries()) {
      const record = { timestamp: 1, key: Buffer.from(`${sequence}`), value: Buffer.alloc(1000, ending) };
      await shard.append([encodeBatch([record], { producer: { id: 7, epoch: 0, sequence }, transactional: true })]);
      await shard.endTransaction({ producerId: 7, producerEpoch: 0, outcome: ending });
    }
    await shard.log.rollNow();
    site.claims = [wanting(1, 3)];
    await site.maintain(9);
    await site.world.restart();
    const after = await site.world.shard();
    const { aborted } = await after.read(0, { maxBytes: 100_000, isolation: 'stable' });
    expect(aborted.map(({ first }) => first)).toContain(2);
    expect(
      (await site.world.read()).filter((record) => /commit|abort/.test(record)).map((record) => record.slice(0, 7)),
    ).toEqual(['2:abort', '6:commi']);
    expect(await after.offsets()).toMatchObject({ committed: 12, lastStable: 12 });
  });

  test('deletes nothing while a kind of reader cannot answer', async () => {
    const site = await open();
    site.failure = new Error('its state is loading');
    await site.maintain(9);
    expect([await site.offsets(), site.held()]).toEqual([range(0, 40), ['readers whose state cannot be read']]);
    site.failure = undefined;
    await site.maintain();
    expect(await site.offsets()).toEqual([]);
  });

  test('does not wait for consumer groups, but a work queue does', async () => {
    const site = await open();
    site.register({ isOnlyForWorkQueues: true });
    site.claims = [{ from: 25, reader: 'group' }, wanting(17, 30)];
    const shard = await site.world.shard();
    expect(await site.readers().firstOwed(shard, 40)).toEqual({ offset: 17, reader: 'device' });
    expect(await site.readers().firstOwed(shard, 17)).toBeUndefined();
    site.claims.pop();
    expect(await site.readers().firstOwed(shard, 40)).toEqual({ offset: 25, reader: 'group' });
    await site.maintain(9);
    expect(await site.offsets()).toEqual([]);
  });

  test('a crash at any step loses no wanted record', async () => {
    for (let step = 1, crashed = true; crashed; step++)
      for (const applied of [false, true]) {
        const site = await open({ segments: 3 });
        site.claims = [wanting(12, 25)];
        site.world.steps.crashAt = { step: site.world.steps.count + step, applied };
        await Promise.race([site.maintain(9), site.world.steps.crash.promise]);
        crashed = site.world.steps.crashed;
        await site.world.restart();
        site.register();
        await site.maintain();
        expect([await site.offsets(), await site.world.leaked()], `step ${step}`).toEqual([[12, 25], []]);
      }
  });
});

describe('a written retention', () => {
  test.each([
    ['an age', { retention: { ms: DAY } }, []],
    ['seven days', { retention: { ms: 7 * DAY } }, []],
    ['a size', { retention: { bytes: 1 } }, range(30, 40)],
  ])('of %s wins, after the readers are told', async (_, overrides, left) => {
    const site = await open({ overrides });
    const told = [];
    const lose = async (records) => {
      for await (const record of records) told.push(textOf(record));
    };
    site.claims = [{ ...wanting(12, 27), lose }, { from: 20 }];
    const warn = vi.spyOn((await site.world.shard()).log.environment.logger, 'warn');
    await site.maintain(9);
    expect([await site.offsets(), told]).toEqual([left, ['12', '27']]);
    expect(warn.mock.calls.map(([{ records, readers }]) => [records, readers])).toEqual([
      [22 - left.length, ['device', 'r']],
    ]);
    warn.mockRestore();
  });

  test('deletes a damaged segment, and still tells every reader of the other records that it loses', async () => {
    const site = await open({ overrides: { retention: { ms: DAY } } });
    const told = [];
    const lose = async (records) => {
      for await (const record of records) told.push(textOf(record));
    };
    site.claims = [
      { ...wanting(3, 27), lose },
      { ...wanting(35), lose },
    ];
    await damage(site, 19);
    await site.maintain(2);
    expect([await site.offsets(), told]).toEqual([[], ['3', '27', '35']]);
  });

  test('waits until its readers can be told, unless the disk is full', async () => {
    const site = await open({ overrides: { retention: { ms: DAY } } });
    site.failure = new Error('its node is down');
    await site.maintain(2);
    expect(await site.offsets()).toEqual(range(0, 40));
    vi.spyOn((await site.world.shard()).log.environment.shortage, 'affects').mockReturnValue(true);
    await site.maintain();
    expect(await site.offsets()).toEqual([]);
  });

  test('still waits for a hold, which is named', async () => {
    const annotations = holdAnnotations({ id: 'q', name: 'the queue', from: [20] });
    const site = await open({ overrides: { retention: { ms: DAY }, annotations } });
    await site.maintain(2);
    expect([await site.offsets(), site.held()]).toEqual([range(20, 40), ['the queue']]);
  });
});

import { type EngineContext, type EngineHealth, noopMetrics, type StorageError, silentLogger } from '@robustmq/core';
import { ENGINE_CONTEXT_DEFAULTS, SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, test, vi } from 'vitest';
import { memberClock } from '../../../core/test/cluster/member-clock.ts';
import type { ObjectBackend } from '../src/backend.ts';
import { DEAD_PREFIX } from '../src/meta/rows.ts';
import { openObjects } from '../src/open.ts';
import type { ObjectSettings } from '../src/settings.ts';
import { type CallOptions, StoreError } from '../src/store/port.ts';
import { PROBE_REQUESTS } from '../src/store/probe.ts';
import { batch } from './batches.ts';
import { backendOf, fileBackendOf } from './support/backend.ts';
import { Bucket, type BucketOptions, errorResponse } from './support/bucket.ts';
import { MemoryFiles } from './support/memory-files.ts';
import { MemoryStore, type MemoryStoreOptions } from './support/memory-store.ts';
import { settingsOf } from './support/settings.ts';

/** An instance on an in-memory bucket, with its health reports. */
function world(
  overrides: Partial<MemoryStoreOptions> = {},
  settings: Partial<ObjectSettings> = {},
  bucket: Partial<BucketOptions> = {},
) {
  return worldOn(
    (options) => {
      const store = new MemoryStore({ ...options, ...overrides });
      return { store, backend: backendOf(store) };
    },
    settings,
    bucket,
  );
}

function worldOn<S extends MemoryStore>(
  connect: (options: MemoryStoreOptions) => { readonly store: S; readonly backend: ObjectBackend },
  settings: Partial<ObjectSettings>,
  bucketOptions: Partial<BucketOptions> = {},
) {
  const clock = new VirtualClock();
  const random = new SeededRandom(1);
  const bucket = new Bucket({ clock, random, ...bucketOptions });
  const { store, backend } = connect({ bucket, clock, random });
  const hurry = new AbortController();
  const health: EngineHealth[] = [];
  const ctx: EngineContext<ObjectSettings> = {
    ...ENGINE_CONTEXT_DEFAULTS,
    instance: 'cold',
    node: 1,
    dir: '/nowhere',
    config: settingsOf(settings),
    // the engine uses no files
    fs: undefined as never,
    lock: () => Promise.reject(new Error('it locks nothing')),
    clock,
    random,
    logger: silentLogger,
    metrics: noopMetrics,
    meta: new MemoryMeta(),
    health: (report) => health.push(report),
    usage: () => {},
    signal: hurry.signal,
  };
  return {
    clock,
    bucket,
    store,
    hurry,
    health,
    ctx,
    backend,
    open: (node = 1) => openObjects({ ...ctx, node }, backend),
  };
}

const CREATE_OPTIONS = { base: 0, epoch: 1, config: {}, state: new Uint8Array(0) };

/** Advances the clock until the promise settles. */
async function advanceUntilSettled<T>(clock: VirtualClock, promise: Promise<T>): Promise<T> {
  let isOver = false;
  const end = (): void => {
    isOver = true;
  };
  promise.then(end, end);
  for (let i = 0; i < 1000 && !isOver; i++) await clock.advance(100);
  return await promise;
}

async function codeOf(promise: Promise<unknown>): Promise<string> {
  return await promise.then(
    () => 'none',
    (error: StorageError) => error.code,
  );
}

test.each([
  ['probes the store', 960, 1 + PROBE_REQUESTS],
  ['skips the probe', 950, 1],
])('within the startup budget, an instance %s without waiting', async (_, putsPerHour, puts) => {
  const { clock, store, open } = world({}, { requestBudget: { putsPerHour, getsPerHour: 60 } });
  const engine = await open();
  // this includes the marker of a new store, which is read before and after it is written
  expect(store.counts).toMatchObject({ PUT: puts, GET: 2 });
  expect(clock.monotonic()).toBe(0);
  await engine.close();
});

test('a forced stop waits neither for an unavailable store nor for the retry timeout', async () => {
  const { clock, store, hurry, open } = world();
  const engine = await open();
  const writer = await engine.create('a-1', CREATE_OPTIONS);
  store.down = true;
  const appending = codeOf(writer.append([batch({ base: 0 })], { base: 0 }));
  const ingesting = codeOf(
    engine.ingest(
      'a-2',
      { ...CREATE_OPTIONS, end: 1, uid: 'u' },
      (async function* () {
        yield batch({ base: 0 });
      })(),
    ),
  );
  await clock.advance(1000);
  hurry.abort();
  expect(await Promise.all([appending, ingesting])).toEqual(['CLOSED', 'CLOSED']);
  await engine.close();
  expect(store.waiting).toBe(0);
  expect(clock.pending).toBe(0);
});

test('a node starts without its store, long before the retry timeout', async () => {
  const { clock, store, open } = world({}, { patienceMs: 600_000, requestTimeoutMs: 1000 });
  store.down = true;
  let opened: Awaited<ReturnType<typeof open>> | undefined;
  const opening = open().then((engine) => {
    opened = engine;
  });
  for (let i = 0; i < 100; i++) await clock.advance(100);
  expect(opened).toBeDefined();
  store.down = false;
  for (let i = 0; i < 100; i++) await clock.advance(100);
  await opened?.create('a-1', CREATE_OPTIONS);
  await opened?.close();
  await opening;
});

test('a node starts while its store hangs, and writes nothing before the store is confirmed', async () => {
  const { clock, store, open } = world();
  const answered = Promise.withResolvers<void>();
  const getTail = store.getTail.bind(store);
  store.getTail = (...request) => answered.promise.then(() => getTail(...request));
  const engine = await advanceUntilSettled(clock, open());
  expect(clock.monotonic()).toBeLessThan(6000);
  const creating = engine.create('a-1', CREATE_OPTIONS);
  expect(await Promise.race([creating, clock.advance(10_000)])).toBeUndefined();
  answered.resolve();
  expect((await advanceUntilSettled(clock, creating)).offsets()).toMatchObject({ base: 0 });
  await engine.close();
});

test.each(['no-bucket', 'wrong-region', 'refused', 'denied'] as const)(
  'a node starts when its store answers %s, reports the failure, and recovers automatically',
  async (trouble) => {
    const { clock, bucket, health, open } = world();
    bucket.trouble = trouble;
    const engine = await advanceUntilSettled(clock, open());
    expect(health.at(-1)).toMatchObject({ status: 'failed' });
    await expect(advanceUntilSettled(clock, engine.create('a-1', CREATE_OPTIONS))).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
      outcome: 'none',
      hint: expect.any(String),
    });
    bucket.trouble = undefined;
    await clock.advance(6000);
    expect((await advanceUntilSettled(clock, engine.create('a-1', CREATE_OPTIONS))).offsets()).toMatchObject({
      base: 0,
    });
    for (let i = 0; i < 700; i++) await clock.advance(100);
    expect(health.at(-1)).toEqual({ status: 'ok', detail: '' });
    await engine.close();
  },
);

test('a missing bucket is created if the settings allow it, but never if it holds segments', async () => {
  let made = 0;
  const { bucket, health, clock, open } = worldOn((options) => {
    const store = new MemoryStore(options);
    const createPlace = async (): Promise<void> => {
      made++;
      options.bucket.trouble = undefined;
    };
    return { store, backend: { ...backendOf(store), createPlace } };
  }, {});
  bucket.trouble = 'no-bucket';
  await (await open()).close();
  expect(made).toBe(1);
  bucket.trouble = 'no-bucket';
  const engine = await advanceUntilSettled(clock, open());
  await engine.create('a-1', CREATE_OPTIONS);
  await engine.close();
  expect(made).toBe(2);
  bucket.trouble = 'no-bucket';
  await (await advanceUntilSettled(clock, open())).close();
  expect(made).toBe(2);
  expect(health.at(-1)?.status).toBe('failed');
});

test('new and existing instances work on a store that hides whether an object exists', async () => {
  const { clock, health, open } = world({}, {}, { hidesMissing: true });
  for (let i = 0; i < 2; i++) {
    const engine = await advanceUntilSettled(clock, open());
    await engine.create(`a-${i}`, CREATE_OPTIONS);
    await engine.close();
    expect(health.at(-1)?.status ?? 'ok').toBe('ok');
  }
});

test('maintenance removes the leftovers of failures from the work folder, even with nothing else to delete', async () => {
  class FilesWithLeftovers extends MemoryFiles {
    files = 0;
    override get left(): number {
      return this.files;
    }
    override async tidyUp(options: CallOptions): Promise<void> {
      await this.request('DELETE', 'left', options, () => void this.files--);
    }
  }
  const { clock, store, open } = worldOn(
    (options) => {
      const files = new FilesWithLeftovers(options);
      return { store: files, backend: fileBackendOf(files, 1000) };
    },
    { patienceMs: 1000 },
  );
  const engine = await open();
  const maintain = async (): Promise<void> => {
    const round = engine.maintain?.({ requestBudget: 10, signal: new AbortController().signal });
    for (let i = 0; i < 50; i++) await clock.advance(100);
    await round;
  };
  const { requests } = store;
  await maintain();
  expect(store.requests).toBe(requests);
  store.files = 2;
  store.down = true;
  await maintain();
  expect(store.files).toBe(2);
  store.down = false;
  await maintain();
  await maintain();
  expect(store.files).toBe(0);
  await engine.close();
});

test('maintenance stays within its request budget when cleaning up after a previous process', async () => {
  const { clock, store, open } = worldOn(
    (options) => {
      const files = new MemoryFiles(options);
      return { store: files, backend: fileBackendOf(files, 1000) };
    },
    { orphanGraceMs: 1000 },
  );
  let engine = await open();
  const requestsAfterRestart = async (...budgets: number[]): Promise<number[]> => {
    engine = await open();
    await clock.advance(2000);
    const made: number[] = [];
    for (const requestBudget of budgets) {
      const { requests } = store;
      const round = engine.maintain?.({ requestBudget, signal: new AbortController().signal });
      for (let i = 0; i < 50; i++) await clock.advance(10);
      await round;
      made.push(store.requests - requests);
    }
    return made;
  };
  const [all = 0, more] = await requestsAfterRestart(100, 100);
  expect(all).toBeGreaterThan(1);
  expect(more).toBe(0);
  expect(await requestsAfterRestart(0, 2, all - 3, 100, 100)).toEqual([0, 2, all - 3, 1, 0]);
  await engine.close();
});

test.each([
  ['after a short orphanGraceMs', { orphanGraceMs: 20_000 }, 20_000],
  ['after a minute by default', {}, 60_000],
])('an object whose segment another node deleted is removed %s', async (_, settings, afterMs) => {
  const { clock, bucket, hurry, open } = world({}, settings);
  const [writer, controller] = [await open(1), await open(2)];
  const maintain = async (): Promise<void> => await writer.maintain?.({ requestBudget: 100, signal: hurry.signal });
  const segmentObjects = (): string[] => [...bucket.objects.keys()].filter((key) => key.includes('/seg/'));
  async function* batches(): AsyncGenerator<Uint8Array> {
    yield batch({ base: 0 });
  }
  await advanceUntilSettled(clock, writer.ingest('s', { ...CREATE_OPTIONS, end: 1, uid: 'copy' }, batches()));
  await advanceUntilSettled(clock, maintain());
  await controller.delete('s');
  expect(segmentObjects()).toHaveLength(1);
  await clock.advance(afterMs);
  await advanceUntilSettled(clock, maintain());
  expect(segmentObjects()).toEqual([]);
  await Promise.all([writer.close(), controller.close()]);
});

test('one wrong clock does not end the grace period of orphans', async () => {
  const { clock: time, ctx, backend, hurry, open } = world({}, { orphanGraceMs: 3_600_000 });
  const { clock, jumpAlone, othersFollow } = memberClock(time);
  await open();
  const engine = await openObjects({ ...ctx, clock }, backend);
  const unsweptSessions = async (): Promise<number> => {
    await time.advance(60_000);
    await advanceUntilSettled(
      time,
      Promise.resolve(engine.maintain?.({ requestBudget: 10_000, signal: hurry.signal })),
    );
    return (await ctx.meta.list({ prefix: DEAD_PREFIX })).entries.length;
  };
  jumpAlone();
  expect(await unsweptSessions()).toBe(1);
  othersFollow();
  expect(await unsweptSessions()).toBe(0);
  await engine.close();
});

test('a marker that the store hides once causes neither an error nor a warning', async () => {
  const { clock, store, health, open } = world();
  await (await open()).close();
  vi.spyOn(store, 'getTail').mockRejectedValueOnce(errorResponse('not-found', 'NoSuchKey', 404));
  await (await advanceUntilSettled(clock, open())).close();
  expect(health).toEqual([]);
});

test('a node whose new marker stays hidden for minutes starts, names the wait, and recovers', async () => {
  const { clock, store, health, open } = world();
  const hidden = vi.spyOn(store, 'getTail').mockRejectedValue(errorResponse('not-found', 'NoSuchKey', 404));
  const engine = await advanceUntilSettled(clock, open());
  await clock.advance(600_000);
  expect(health.at(-1)).toMatchObject({ status: 'failed', detail: expect.stringContaining('15 minutes') });
  hidden.mockRestore();
  await clock.advance(10_000);
  expect(health.at(-1)).toEqual({ status: 'ok', detail: '' });
  await engine.close();
});

test('of two nodes with different buckets, only the first to add a segment can store any', async () => {
  const { clock, ctx, open } = world();
  const other = world();
  const first = await open(1);
  const second = await advanceUntilSettled(clock, openObjects({ ...ctx, node: 2 }, other.backend));
  await advanceUntilSettled(clock, first.create('a-1', CREATE_OPTIONS));
  expect(await advanceUntilSettled(clock, codeOf(second.create('a-2', CREATE_OPTIONS)))).toBe('INSTANCE_CHANGED');
  await advanceUntilSettled(clock, first.create('a-3', CREATE_OPTIONS));
  await Promise.all([first.close(), second.close()]);
});

test('an expiry rule is a warning within an hour, also while the rules cannot be read, until it is removed', async () => {
  const { clock, ctx, backend, health, hurry } = world();
  const expiryRule = vi.fn(async (): Promise<string | undefined> => undefined);
  const engine = await openObjects(ctx, { ...backend, expiryRule });
  const warningsAfter = async (ms: number): Promise<unknown> => {
    await clock.advance(ms);
    await engine.maintain?.({ requestBudget: 10, signal: hurry.signal });
    return health.at(-1)?.warnings;
  };
  expect([await warningsAfter(0), await warningsAfter(60_000)]).toEqual([undefined, undefined]);
  expect(expiryRule.mock.calls).toEqual([[[`${engine.incarnation}/`, 'snapshots/']]]);
  await engine.tableFiles('t').get('file', 1);
  expiryRule.mockResolvedValueOnce('old').mockRejectedValueOnce(errorResponse('denied', 'AccessDenied', 403));
  for (let hour = 0; hour < 2; hour++)
    expect(await warningsAfter(3_600_001)).toEqual([expect.stringContaining('"old"')]);
  expect([await warningsAfter(3_600_001), health.at(-1)?.status]).toEqual([undefined, 'ok']);
  expect(expiryRule.mock.lastCall[0]).toContain('tables/');
  await engine.close();
});

describe('health', () => {
  test('is failed when an instance starts without its store, and ok once the store is available', async () => {
    const { clock, store, health, open } = world({}, { patienceMs: 1000 });
    store.down = true;
    const opening = open();
    for (let i = 0; i < 50; i++) await clock.advance(100);
    const engine = await opening;
    expect(health.at(-1)).toMatchObject({ status: 'failed', detail: expect.stringContaining('STORE_UNAVAILABLE') });
    store.down = false;
    for (let i = 0; i < 200; i++) await clock.advance(100);
    expect(health.at(-1)).toEqual({ status: 'ok', detail: '' });
    await engine.create('a-1', CREATE_OPTIONS);
    await engine.close();
  });
});

describe('the files of tables', () => {
  const HINT = 't/metadata/version-hint.text';

  test('are replaced by a put, and outlast the sweeps of the engine', async () => {
    const { clock, open } = world();
    const engine = await advanceUntilSettled(clock, open());
    const files = engine.tableFiles('');
    for (const version of ['1', '2']) await advanceUntilSettled(clock, files.put(HINT, Buffer.from(version)));
    for (let day = 0; day < 3; day++) {
      await clock.advance(86_400_000);
      await advanceUntilSettled(clock, engine.maintain({ requestBudget: 1000, signal: new AbortController().signal }));
    }
    expect(Buffer.from(await advanceUntilSettled(clock, files.get(HINT, 10))).toString()).toBe('2');
    await engine.close();
  });

  test("can fail without changing the instance's health", async () => {
    const { clock, open, store, health } = world();
    const engine = await advanceUntilSettled(clock, open());
    store.put = () => Promise.reject(new StoreError('denied', 'AccessDenied', { mayBeApplied: false }));
    const put = engine.tableFiles('').put(HINT, Buffer.from('1'));
    await expect(advanceUntilSettled(clock, put)).rejects.toThrow('AccessDenied');
    await clock.advance(600_000);
    expect(health.filter(({ status }) => status !== 'ok')).toEqual([]);
    await engine.close();
  });

  test('use the request budget, leave a reserve for the log, and time out waiting for more', async () => {
    const { clock, open } = world({}, { requestBudget: { putsPerHour: 100 } });
    const engine = await advanceUntilSettled(clock, open());
    const writer = await advanceUntilSettled(clock, engine.create('s', CREATE_OPTIONS));
    await clock.advance(3_600_000);
    const files = engine.tableFiles('');
    const puts = Promise.allSettled(Array.from({ length: 50 }, (_, i) => files.put(`t/${i}`, Buffer.from('1'))));
    await clock.advance(1000);
    const startedAt = clock.monotonic();
    await advanceUntilSettled(clock, writer.append([batch({ base: 0 })], { base: 0 }));
    // the budget's next request would take 40 s
    expect(clock.monotonic() - startedAt).toBeLessThan(1000);
    await clock.advance(200_000);
    const results = await puts;
    expect(results[0].status).toBe('fulfilled');
    expect(results.at(-1).reason).toMatchObject({ code: 'IO_ERROR', hint: expect.stringContaining('requestBudget') });
    await engine.close();
  });
});

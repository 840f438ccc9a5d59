import { type EngineHealth, isStorageError, noopMetrics, type SegmentUsage } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test, vi } from 'vitest';
import type { ObjectSettings } from '../../src/settings.ts';
import { RequestBudget } from '../../src/store/budget.ts';
import { Meter } from '../../src/store/meter.ts';
import { StoreError } from '../../src/store/port.ts';
import { RetryingStore } from '../../src/store/retrying.ts';
import { Bucket } from '../support/bucket.ts';
import { HEAVY_FAULTS, type RequestOutcome } from '../support/fault-profile.ts';
import { MemoryStore, type RequestName } from '../support/memory-store.ts';
import { settingsOf } from '../support/settings.ts';

const LOST: RequestOutcome = { kind: 'lost', silent: false };
const REPLY_LOST: RequestOutcome = { kind: 'reply-lost', silent: false };
const errorResponse = (trouble: 'slow-down' | 'server' | 'conflict' | 'truncated' | 'denied'): RequestOutcome => ({
  kind: 'answered',
  trouble,
  applied: false,
});

interface WorldOptions extends Partial<ObjectSettings> {
  readonly seed?: number;
  readonly conditional?: boolean;
  readonly rough?: boolean;
  /** The injected outcomes of the first requests of each type, in order. Later requests succeed. */
  readonly fates?: Partial<Record<RequestName, RequestOutcome[]>>;
}

/** A retrying store on an in-memory bucket, with its usage and health reports. */
function world(options: WorldOptions = {}) {
  const { seed = 1, conditional = false, rough = false, fates = {}, ...overrides } = options;
  const clock = new VirtualClock();
  const random = new SeededRandom(seed);
  const settings = settingsOf(overrides);
  const bucket = new Bucket({ clock, random });
  const store = new MemoryStore({
    bucket,
    clock,
    random,
    requestTimeoutMs: settings.requestTimeoutMs,
    ...(rough ? { weather: HEAVY_FAULTS } : {}),
    interfere: (name) => fates[name]?.shift(),
  });
  const usage: SegmentUsage[] = [];
  const health: EngineHealth[] = [];
  const retrying = new RetryingStore({
    store,
    settings,
    hints: {},
    budget: new RequestBudget(settings.requestBudget, clock),
    meter: new Meter('cold', noopMetrics, settings.prices, (report) => usage.push(report)),
    clock,
    random,
    isConditional: () => conditional,
    checkKey: () => `probe/${random.uuid()}`,
    health: (report) => health.push(report),
  });
  return { clock, bucket, store, retrying, usage, health };
}

/** Advances the clock until the promise settles. */
async function advanceUntilSettled<T>(clock: VirtualClock, promise: Promise<T>): Promise<T> {
  let done = false;
  const finish = (): void => {
    done = true;
  };
  promise.then(finish, finish);
  for (let i = 0; i < 1000 && !done; i++) await clock.advance(100);
  return await promise;
}

/** Advances the clock in steps, so that requests started by timers are made at the right time. */
async function advanceInSteps(clock: VirtualClock, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 100) await clock.advance(100);
}

const put = (retrying: RetryingStore, key: string, uid = 'ours'): Promise<void> =>
  retrying.put(key, [Buffer.from('body of '), Buffer.from(key)], uid);

describe('a put', () => {
  test.each([
    ['lost requests', [LOST, LOST]],
    ['lost replies', [REPLY_LOST, REPLY_LOST]],
    ['a request that arrives after its caller has given up', [{ kind: 'late', byMs: 500 }]],
    [
      'SlowDown, server errors and conflicts',
      [errorResponse('slow-down'), errorResponse('server'), errorResponse('conflict')],
    ],
  ] as const)('survives %s, whether conditional or not', async (_, fates) => {
    for (const conditional of [false, true]) {
      const { clock, bucket, retrying, health } = world({ conditional, fates: { PUT: [...fates] } });
      await advanceUntilSettled(clock, put(retrying, 'a'));
      await clock.advance(60_000);
      expect(Buffer.from(bucket.get('a').bytes).toString()).toBe('body of a');
      expect(bucket.overwritten).toEqual([]);
      expect(health).toEqual([]);
    }
  });

  test("distinguishes its own object from another writer's when the condition fails", async () => {
    const { clock, bucket, retrying, store } = world({ conditional: true, fates: { PUT: [REPLY_LOST] } });
    bucket.put('strange', Buffer.from('x'), 'theirs');
    await advanceUntilSettled(clock, put(retrying, 'own'));
    expect(store.counts).toMatchObject({ PUT: 2, HEAD: 1 });
    await expect(advanceUntilSettled(clock, put(retrying, 'strange'))).rejects.toMatchObject({
      code: 'SEGMENT_EXISTS',
      outcome: 'none',
    });
    expect(bucket.get('strange').uid).toBe('theirs');
  });

  test('recognizes its own object with a concurrency limit of one', async () => {
    const { clock, retrying } = world({ conditional: true, hotRequests: 1, fates: { PUT: [REPLY_LOST, REPLY_LOST] } });
    await advanceUntilSettled(clock, Promise.all([put(retrying, 'a'), put(retrying, 'b')]));
  });

  test('reports an unknown outcome if it may have been applied', async () => {
    const { clock, retrying, store } = world({ patienceMs: 1000, fates: { PUT: [REPLY_LOST] } });
    const putting = put(retrying, 'a');
    await clock.advance(1);
    store.down = true;
    await expect(advanceUntilSettled(clock, putting)).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
      retryable: true,
      outcome: 'unknown',
    });
    await expect(advanceUntilSettled(clock, put(retrying, 'b'))).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
      outcome: 'none',
    });
  });
});

describe('a read', () => {
  test('survives lost requests, SlowDown and truncated responses', async () => {
    const { clock, bucket, retrying } = world({
      fates: { GET: [LOST, errorResponse('slow-down'), errorResponse('truncated'), REPLY_LOST] },
    });
    bucket.put('a', Buffer.from('0123456789'), 'u');
    expect(Buffer.from(await advanceUntilSettled(clock, retrying.getRange('a', 2, 3))).toString()).toBe('234');
  });

  test("of a short or missing object fails quickly, without affecting the store's health", async () => {
    const { clock, bucket, retrying, store, health } = world();
    bucket.put('a', Buffer.from('0123456789'), 'u');
    await expect(advanceUntilSettled(clock, retrying.getRange('a', 8, 3))).rejects.toMatchObject({ code: 'CORRUPT' });
    await expect(advanceUntilSettled(clock, retrying.getRange('none', 0, 1))).rejects.toMatchObject({
      code: 'SEGMENT_LOST',
    });
    expect(store.counts.GET).toBe(4);
    expect(health).toEqual([]);
  });

  test('that times out after a truncated response does not report the object as corrupt', async () => {
    const { clock, bucket, retrying } = world({ patienceMs: 0, fates: { GET: [errorResponse('truncated')] } });
    bucket.put('a', Buffer.from('0123456789'), 'u');
    await expect(advanceUntilSettled(clock, retrying.getRange('a', 0, 1))).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
      retryable: true,
      outcome: 'none',
    });
  });

  test('of archived data has its own concurrency and rate limits, and does not delay live reads', async () => {
    const { clock, bucket, retrying } = world({ coldRequests: 2, coldGetsPerSecond: 10 });
    bucket.put('a', Buffer.from('0123456789'), 'u');
    const ended: number[] = [];
    const cold = Array.from({ length: 40 }, () =>
      retrying.getRange('a', 0, 1, { priority: 'cold' }).then(() => ended.push(clock.monotonic())),
    );
    await retrying.getRange('a', 0, 1);
    expect(ended.length).toBeLessThan(11);
    await advanceUntilSettled(clock, Promise.all(cold));
    // one second's worth of reads completes immediately, then ten per second
    expect(ended.at(-1)).toBeGreaterThanOrEqual(2900);
  });
});

describe('a multipart upload', () => {
  const chunks = async function* (count: number, bytes: number): AsyncGenerator<Uint8Array> {
    for (let i = 0; i < count; i++) yield Buffer.alloc(bytes, i);
  };
  const MiB = 1024 * 1024;
  const partBytes = 5 * MiB;

  test('completes despite lost replies at every step', async () => {
    const { clock, bucket, retrying } = world({ fates: { POST: [REPLY_LOST], PUT: [LOST, REPLY_LOST] } });
    const begun: string[] = [];
    const whole = Buffer.concat(Array.from({ length: 23 }, (_, i) => Buffer.alloc(MiB / 2, i)));
    const bytes = await advanceUntilSettled(
      clock,
      retrying.putStream('a', chunks(23, MiB / 2), 'u', {
        partBytes,
        begun: async (upload) => void begun.push(upload),
      }),
    );
    expect(bytes).toBe(11.5 * MiB);
    expect(Buffer.compare(bucket.get('a').bytes, whole)).toBe(0);
    expect(begun).toHaveLength(1);
  });

  test('succeeds when the reply to its completion is lost', async () => {
    const { clock, bucket, retrying, store } = world({ fates: { POST: [{ kind: 'served' }, REPLY_LOST] } });
    await advanceUntilSettled(clock, retrying.putStream('a', chunks(12, MiB), 'u', { partBytes }));
    expect(bucket.get('a').bytes.length).toBe(12 * MiB);
    expect(store.counts).toMatchObject({ POST: 3, HEAD: 1 });
  });

  test('is aborted when the source or the store fails', async () => {
    const { clock, bucket, retrying } = world({ patienceMs: 0, fates: { PUT: [LOST] } });
    const broken = async function* (): AsyncGenerator<Uint8Array> {
      yield* chunks(12, MiB);
      throw new Error('the source is broken');
    };
    await expect(
      advanceUntilSettled(clock, retrying.putStream('a', chunks(12, MiB), 'u', { partBytes })),
    ).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
    });
    await expect(advanceUntilSettled(clock, retrying.putStream('a', broken(), 'u', { partBytes }))).rejects.toThrow(
      'the source is broken',
    );
    expect(bucket.uploads.size).toBe(0);
    expect(bucket.objects.size).toBe(0);
  });

  test('retries its completion even if the first attempt outlasted the retry timeout', async () => {
    const { clock, bucket, retrying, store } = world({ patienceMs: 30_000 });
    const complete = store.completeUpload.bind(store);
    store.completeUpload = async () => {
      store.completeUpload = complete;
      await new Promise<void>((resolve) => clock.timer(120_000, resolve));
      throw new StoreError('server', 'it says 200, and then that it has failed', { mayBeApplied: true });
    };
    const stored = retrying.putStream('a', chunks(12, MiB), 'u', { partBytes });
    await advanceInSteps(clock, 125_000);
    expect(await advanceUntilSettled(clock, stored)).toBe(12 * MiB);
    expect(bucket.get('a').bytes.length).toBe(12 * MiB);
  });

  test.each([
    ['passes its buffer on to the next upload', [], 1],
    ['gives up a buffer that a failed attempt may still be sending', [LOST], 2],
  ])('%s', async (_, fates, buffers) => {
    const { clock, bucket, retrying, store } = world({ fates: { PUT: [...fates] } });
    // the recorded calls keep the buffers from being collected
    const put = vi.spyOn(store, 'put');
    await advanceUntilSettled(clock, retrying.putStream('a', chunks(3, 2), 'u', { partBytes }));
    await advanceUntilSettled(clock, retrying.putStream('b', chunks(3, 1), 'v', { partBytes }));
    expect(new Set(put.mock.calls.map(([, body]) => body[0]?.buffer)).size).toBe(buffers);
    expect([...bucket.get('b').bytes]).toEqual([0, 1, 2]);
  });

  test('is a single put if the data fits in one part', async () => {
    const { clock, bucket, retrying, store } = world();
    expect(await advanceUntilSettled(clock, retrying.putStream('a', chunks(3, MiB), 'u', { partBytes }))).toBe(3 * MiB);
    expect(bucket.get('a').bytes.length).toBe(3 * MiB);
    expect(store.counts).toMatchObject({ PUT: 1, POST: 0 });
  });
});

describe('cancellation', () => {
  test('rejects in-flight and queued requests immediately, without affecting others', async () => {
    const { clock, retrying, health } = world({ hotRequests: 1, fates: { PUT: [{ kind: 'lost', silent: true }] } });
    const abort = new AbortController();
    const options = { signal: abort.signal };
    const requests = [
      retrying.put('on its way', [Buffer.from('x')], 'u', options),
      retrying.put('behind it', [Buffer.from('x')], 'u', options),
    ];
    await clock.advance(10);
    abort.abort();
    await expect(requests[0]).rejects.toMatchObject({ code: 'ABORTED', outcome: 'unknown' });
    await expect(requests[1]).rejects.toMatchObject({ code: 'ABORTED', outcome: 'none' });
    expect(health).toEqual([]);
    await put(retrying, 'next');
  });

  test('by close() leaves no requests or timers', async () => {
    const { clock, retrying, store, health } = world({
      hotRequests: 1,
      coldGetsPerSecond: 1,
      requestBudget: { putsPerHour: 60 },
      fates: { HEAD: [{ kind: 'lost', silent: true }] },
    });
    const requests: Promise<unknown>[] = [retrying.head('a')];
    for (let i = 0; i < 10; i++)
      requests.push(put(retrying, `${i}`), retrying.getRange('a', 0, 1, { priority: 'cold' }));
    const outcomes = Promise.allSettled(requests);
    await clock.advance(1);
    await retrying.close();
    for (const outcome of await outcomes)
      if (outcome.status === 'rejected')
        expect(isStorageError(outcome.reason, 'CLOSED', 'SEGMENT_LOST'), String(outcome.reason)).toBe(true);
    expect((await outcomes).filter(({ status }) => status === 'rejected').length).toBeGreaterThan(10);
    expect(store.waiting).toBe(0);
    expect(clock.pending).toBe(0);
    expect(health).toEqual([]);
  });
});

describe('the budget', () => {
  test('counts failed attempts, and an exhausted put budget does not block reads', async () => {
    const { clock, bucket, retrying, store } = world({ hotRequests: 1, requestBudget: { putsPerHour: 60 } });
    bucket.put('a', Buffer.from('0123456789'), 'u');
    bucket.trouble = 'server';
    const failing = put(retrying, 'b').catch(() => {});
    await advanceInSteps(clock, 25_000);
    expect(store.counts.PUT).toBe(6);
    bucket.trouble = undefined;
    expect(await advanceUntilSettled(clock, retrying.getRange('a', 0, 1))).toHaveLength(1);
    await clock.advance(100_000);
    await failing;
    expect(store.counts.PUT).toBe(7);
  });
});

describe('usage', () => {
  test('attributes every attempt to its segments by share, at the configured prices', async () => {
    const prices = { per1000Puts: 5, per1000Gets: 0.4, perGbMonth: 0, perGbRead: 2 ** 30 };
    const { clock, retrying, usage } = world({ prices, fates: { PUT: [LOST] } });
    const shares = [
      { segment: 'x', share: 0.25 },
      { segment: 'y', share: 0.75 },
    ];
    await advanceUntilSettled(clock, retrying.put('a', [Buffer.alloc(100)], 'u', { for: shares }));
    await advanceUntilSettled(clock, retrying.getTail('a', 1000, { for: [{ segment: 'x', share: 1 }] }));
    await advanceUntilSettled(clock, retrying.list({ prefix: '', limit: 1 }));
    const sum = (segment: string) =>
      usage
        .filter((one) => one.segment === segment)
        .reduce(
          (all, one) => ({
            puts: all.puts + one.puts,
            gets: all.gets + one.gets,
            lists: all.lists + one.lists,
            bytesOut: all.bytesOut + one.bytesOut,
            bytesIn: all.bytesIn + one.bytesIn,
            cost: all.cost + one.cost,
          }),
          { puts: 0, gets: 0, lists: 0, bytesOut: 0, bytesIn: 0, cost: 0 },
        );
    expect(sum('x')).toEqual({
      puts: 0.5,
      gets: 1,
      lists: 0,
      bytesOut: 50,
      bytesIn: 100,
      cost: expect.closeTo(0.0025 + 0.0004 + 100, 9),
    });
    expect(sum('y')).toMatchObject({ puts: 1.5, bytesOut: 150, cost: expect.closeTo(0.0075, 9) });
    expect(sum('')).toMatchObject({ puts: 0, gets: 0, lists: 1, cost: expect.closeTo(0.005, 9) });
  });
});

describe('health', () => {
  const down = async (overrides: WorldOptions = {}) => {
    const made = world({ patienceMs: 1000, ...overrides });
    made.store.down = true;
    await expect(advanceUntilSettled(made.clock, put(made.retrying, 'a'))).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
    });
    return made;
  };

  test('fails with a hint during an outage, and recovers without any traffic', async () => {
    const { clock, store, bucket, health } = await down();
    expect(health).toEqual([
      { status: 'failed', detail: expect.stringMatching(/^STORE_UNAVAILABLE: .* Check the address in the settings/) },
    ]);
    await clock.advance(200_000);
    store.down = false;
    await clock.advance(20_000);
    expect(health.at(-1)).toEqual({ status: 'ok', detail: '' });
    expect(bucket.objects.size).toBe(0);
    const { requests } = store;
    await clock.advance(3_600_000);
    expect(store.requests).toBe(requests);
  });

  test('does not recover because a different operation succeeds', async () => {
    const { clock, bucket, retrying, health } = world({ patienceMs: 1000 });
    bucket.put('a', Buffer.from('x'), 'u');
    bucket.limitBytes = 5;
    await expect(advanceUntilSettled(clock, put(retrying, 'b'))).rejects.toMatchObject({
      code: 'DISK_FULL',
      retryable: true,
    });
    expect(health.at(-1)).toMatchObject({ status: 'full' });
    bucket.limitBytes = 1;
    await retrying.getRange('a', 0, 1);
    await clock.advance(600_000);
    expect(health.at(-1)).toMatchObject({ status: 'full' });
    bucket.limitBytes = 1000;
    await advanceUntilSettled(clock, put(retrying, 'b'));
    expect(health.at(-1)).toMatchObject({ status: 'ok' });
  });

  test.each([
    ['denied', 'STORE_DENIED', true],
    ['credentials', 'STORE_DENIED', true],
    ['expired', 'STORE_DENIED', true],
    ['clock-skew', 'STORE_DENIED', true],
    ['no-bucket', 'STORE_MISCONFIGURED', false],
    ['wrong-region', 'STORE_MISCONFIGURED', false],
    ['refused', 'STORE_MISCONFIGURED', false],
  ] as const)(
    'the store error %s is reported as %s with outcome none, and fails sooner than an outage',
    async (trouble, code, retryable) => {
      const { clock, bucket, retrying, health } = world({ patienceMs: 600_000 });
      bucket.trouble = trouble;
      await expect(advanceUntilSettled(clock, put(retrying, 'a'))).rejects.toMatchObject({
        code,
        retryable,
        outcome: 'none',
      });
      expect(clock.monotonic()).toBeLessThan(10_000);
      expect(health).toEqual([{ status: 'failed', detail: expect.stringContaining(code) }]);
    },
  );

  test('is unaffected by credentials that are renewed in time', async () => {
    const { clock, bucket, retrying, health } = world();
    bucket.trouble = 'expired';
    const putting = put(retrying, 'a');
    await clock.advance(3000);
    bucket.trouble = undefined;
    await advanceUntilSettled(clock, putting);
    expect(health).toEqual([]);
  });
});

test('under faults, every successful put is stored intact, and every failure is reported', async () => {
  for (let seed = 1; seed <= 30; seed++) {
    const { clock, bucket, retrying } = world({ seed, rough: true, conditional: seed % 2 === 0, patienceMs: 60_000 });
    const keys = Array.from({ length: 20 }, (_, i) => `${seed}-${i}`);
    const outcomes = await advanceUntilSettled(clock, Promise.allSettled(keys.map((key) => put(retrying, key))));
    outcomes.forEach((outcome, i) => {
      const key = keys[i] ?? '';
      if (outcome.status === 'fulfilled')
        expect(Buffer.from(bucket.get(key).bytes).toString(), `seed ${seed}`).toBe(`body of ${key}`);
      else expect(outcome.reason, `seed ${seed}`).toMatchObject({ code: 'STORE_UNAVAILABLE' });
    });
    // requests that arrive late must not overwrite any object
    await clock.advance(3_600_000);
    expect(bucket.overwritten, `seed ${seed}`).toEqual([]);
    const read = await advanceUntilSettled(
      clock,
      retrying.getRange(keys[0] ?? '', 0, 4).catch(() => undefined),
    );
    if (outcomes[0]?.status === 'fulfilled' && read !== undefined) expect(Buffer.from(read).toString()).toBe('body');
  }
});

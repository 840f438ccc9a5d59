import { StorageError } from '@robustmq/core';
import { describe, expect, it } from 'vitest';
import { batch, guarded, openWriter, outcome, TestMetrics, tick } from './scripted-engine.ts';

const none = (code: string) => ({ code, outcome: 'none' });
const unknown = (code: string) => ({ code, outcome: 'unknown' });
const diskFull = () => new StorageError('DISK_FULL', 'no room');
const offsetMismatch = () => new StorageError('OFFSET_MISMATCH', 'not what is next');

/** Returns a live list of the indexes of the promises that have settled. */
function trackSettled(...promises: readonly Promise<unknown>[]): number[] {
  const settled: number[] = [];
  promises.forEach((promise, place) => {
    promise.then(
      () => settled.push(place),
      () => settled.push(place),
    );
  });
  return settled;
}

describe('appends in flight', () => {
  it('settle in order as earlier ones settle', async () => {
    const metrics = new TestMetrics();
    const { inner, engine, clock } = guarded({ metrics });
    const writer = await openWriter(engine, 10);
    await clock.advance(1000);
    const appends = [10, 11, 12, 13].map((base) => writer.append([batch(base)], { base }));
    expect(metrics.inFlightBytes).toBe(400);
    const settled = trackSettled(...appends);
    await clock.advance(250);
    inner.appends[3]?.succeed();
    inner.appends[1]?.succeed();
    await tick();
    expect(settled).toEqual([]);
    inner.appends[0]?.succeed();
    await tick();
    expect(settled).toEqual([0, 1]);
    expect(metrics.inFlightBytes).toBe(200);
    inner.appends[2]?.succeed();
    await tick();
    expect(settled).toEqual([0, 1, 2, 3]);
    expect(metrics.inFlightBytes).toBe(0);
    expect(metrics.counters.get('robust_engine_append_bytes_total')?.value).toBe(400);
    expect(metrics.observed.get('robust_engine_append_seconds')).toEqual([0.25, 0.25, 0.25, 0.25]);
  });

  it('are rejected with the expected base if theirs is wrong', async () => {
    const { engine } = guarded();
    const writer = await openWriter(engine, 10);
    const offsets = { start: 10, end: 10 };
    expect(await outcome(writer.append([batch(9)], { base: 9 }))).toMatchObject({
      ...none('OFFSET_MISMATCH'),
      offsets,
      where: 'segment s-1 of hot',
    });
    expect(await outcome(writer.append([batch(11)], { base: 11 }))).toMatchObject(none('OFFSET_MISMATCH'));
  });

  it.each([[[]], [undefined], [batch(0)], ['x']])('must be lists of batches, not %j', async (given) => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    expect(await outcome(writer.append(given as never, { base: 0 }))).toMatchObject(none('INVALID_ARGUMENT'));
    expect(inner.appends.length).toBe(0);
  });

  it('reach the engine with their batches and base, but no signal', async () => {
    const { inner, engine } = guarded();
    const given: unknown[] = [];
    inner.answers = {
      append: async (...all: unknown[]) => {
        given.push(all);
        return { next: 1 };
      },
    };
    const writer = await openWriter(engine);
    const batches = [batch(0)];
    await writer.append(batches, { base: 0, signal: new AbortController().signal });
    expect(given).toEqual([[batches, { base: 0 }]]);
  });

  it('may be at most twice the maximum batch size', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const half = 1024 * 1024;
    const append = writer.append([batch(0, 1, half), batch(1, 1, half)], { base: 0 });
    inner.appends[0]?.succeed();
    expect(await append).toEqual({ next: 2 });
    const three = [batch(2, 1, half), batch(3, 1, half), batch(4, 1, 61)];
    expect(await outcome(writer.append(three, { base: 2 }))).toMatchObject(none('BATCH_TOO_LARGE'));
  });

  it('must not exceed the largest offset', async () => {
    const { engine } = guarded();
    const last = Number.MAX_SAFE_INTEGER - 2 ** 31;
    const writer = await openWriter(engine, last);
    expect(await outcome(writer.append([batch(last)], { base: last }))).toMatchObject(none('INVALID_ARGUMENT'));
  });

  it('fail if the engine throws synchronously', async () => {
    const { inner, engine } = guarded();
    inner.answers = {
      append: () => {
        throw new TypeError('a bug');
      },
    };
    const writer = await openWriter(engine);
    const append = outcome(writer.append([batch(0)], { base: 0 }));
    expect(await append).toMatchObject({ ...unknown('WRITER_FAILED'), cause: { message: 'a bug' } });
    expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('WRITER_FAILED'));
  });

  it.each([undefined, null, {}, { next: '1' }])('fail when the engine acknowledges %j', async (result) => {
    const { inner, engine } = guarded();
    inner.answers = { append: async () => result };
    const writer = await openWriter(engine);
    expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(unknown('WRITER_FAILED'));
  });

  it('stay queued and count as in-flight bytes after an abort, until the engine settles them', async () => {
    const metrics = new TestMetrics();
    const { inner, engine } = guarded({ metrics });
    const writer = await openWriter(engine);
    const abort = new AbortController();
    const aborted = writer.append([batch(0)], { base: 0, signal: abort.signal });
    const behind = writer.append([batch(1)], { base: 1, signal: abort.signal });
    const last = writer.append([batch(2)], { base: 2 });
    const settled = trackSettled(aborted, behind, last);
    abort.abort();
    inner.appends[2]?.succeed();
    await tick();
    expect(settled).toEqual([0, 1]);
    expect(metrics.inFlightBytes).toBe(300);
    const flush = trackSettled(writer.flush());
    inner.appends[1]?.succeed();
    await tick();
    expect(flush).toEqual([]);
    inner.appends[0]?.succeed();
    await tick();
    expect(await last).toEqual({ next: 3 });
    expect(flush).toEqual([0]);
    expect(metrics.inFlightBytes).toBe(0);
  });

  it('leave no listener on a signal that outlives them', async () => {
    const { inner, engine, clock } = guarded();
    const writer = await openWriter(engine);
    const { signal } = new AbortController();
    let listeners = 0;
    const add = signal.addEventListener.bind(signal);
    const remove = signal.removeEventListener.bind(signal);
    signal.addEventListener = (...all: Parameters<typeof add>) => {
      listeners++;
      add(...all);
    };
    signal.removeEventListener = (...all: Parameters<typeof remove>) => {
      listeners--;
      remove(...all);
    };
    const appends = [0, 1, 2].map((base) => outcome(writer.append([batch(base)], { base, signal })));
    expect(listeners).toBe(3);
    inner.appends[0]?.succeed();
    inner.appends[1]?.fail(new Error('gone'));
    await tick();
    await clock.advance(1000);
    await Promise.all(appends);
    expect(listeners).toBe(0);
  });

  it('that fail after an abort still fail later appends', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const abort = new AbortController();
    const first = outcome(writer.append([batch(0)], { base: 0, signal: abort.signal }));
    const second = outcome(writer.append([batch(1)], { base: 1 }));
    abort.abort();
    inner.appends[0]?.fail(new StorageError('FENCED', 'a higher epoch'));
    inner.appends[1]?.succeed();
    expect(await first).toMatchObject(unknown('ABORTED'));
    expect(await second).toMatchObject(unknown('WRITER_FAILED'));
    expect(await outcome(writer.ready(1))).toMatchObject(none('FENCED'));
  });
});

describe('a failure', () => {
  it('holds later appends until the engine has settled each of them, and no longer', async () => {
    const metrics = new TestMetrics();
    const { inner, engine, clock } = guarded({ metrics });
    const writer = await openWriter(engine);
    const appends = [0, 1, 2].map((base) => writer.append([batch(base)], { base }));
    const settled = trackSettled(...appends);
    inner.appends[0]?.fail(new Error('EIO'));
    await tick();
    expect(settled).toEqual([0]);
    inner.appends[2]?.succeed();
    await clock.advance(999);
    expect(settled).toEqual([0]);
    expect(metrics.inFlightBytes).toBe(200);
    inner.appends[1]?.fail(new Error('EIO too'));
    await tick();
    expect(settled).toEqual([0, 1, 2]);
    expect(metrics.inFlightBytes).toBe(0);
    expect(clock.pending).toBe(0);
    expect(await outcome(appends[1])).toMatchObject({ cause: { cause: { message: 'EIO' } } });
  });

  it('with no later appends needs no wait', async () => {
    const { inner, engine, clock } = guarded();
    const writer = await openWriter(engine);
    const append = outcome(writer.append([batch(0)], { base: 0 }));
    inner.appends[0]?.fail(new Error('EIO'));
    await append;
    expect(clock.pending).toBe(0);
    await writer.flush();
    expect(inner.calls).toEqual([]);
  });

  it('makes a flush wait for all the appends that fail with it', async () => {
    const { inner, engine, clock } = guarded();
    const writer = await openWriter(engine);
    const appends = [0, 1].map((base) => outcome(writer.append([batch(base)], { base })));
    inner.appends[0]?.fail(new Error('EIO'));
    await tick();
    const flush = trackSettled(writer.flush());
    await clock.advance(999);
    expect(flush).toEqual([]);
    await clock.advance(1);
    expect(flush).toEqual([0]);
    expect(await appends[1]).toMatchObject(unknown('WRITER_FAILED'));
    expect(inner.calls).toEqual([]); // a failed writer is not flushed
  });

  it('with outcome none still fails the writer unless it is a refusal', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const append = outcome(writer.append([batch(0)], { base: 0 }));
    inner.appends[0]?.fail(new StorageError('IO_ERROR', 'before the write', { outcome: 'none' }));
    expect(await append).toMatchObject(none('IO_ERROR'));
    expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('WRITER_FAILED'));
  });

  it('with an unknown outcome fails the writer even if it has a refusal code', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const append = outcome(writer.append([batch(0)], { base: 0 }));
    inner.appends[0]?.fail(new StorageError('DISK_FULL', 'half way', { outcome: 'unknown' }));
    expect(await append).toMatchObject(unknown('DISK_FULL'));
    expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('WRITER_FAILED'));
  });

  it('with a non-numeric errno is not treated as an I/O error', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const append = outcome(writer.append([batch(0)], { base: 0 }));
    inner.appends[0]?.fail(Object.assign(new Error('EIO'), { errno: 'x' }));
    expect(await append).toMatchObject(unknown('WRITER_FAILED'));
  });
});

describe('a refusal', () => {
  it.each([
    'OFFSET_MISMATCH',
    'BACKPRESSURE',
    'DISK_FULL',
    'SEGMENT_MUST_ROLL',
    'ABORTED',
    'BATCH_INVALID',
    'BATCH_TOO_LARGE',
    'INVALID_ARGUMENT',
  ] as const)('%s leaves the writer unchanged', async (code) => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const refused = outcome(writer.append([batch(0)], { base: 0 }));
    inner.appends[0]?.fail(new StorageError(code, 'no'));
    expect(await refused).toMatchObject(none(code));
    const again = writer.append([batch(0)], { base: 0 });
    inner.appends[1]?.succeed();
    expect(await again).toEqual({ next: 1 });
  });

  it('also refuses the appends already in flight after it, and new appends reuse the offsets', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const refused = outcome(writer.append([batch(0)], { base: 0 }));
    const inFlight = [1, 2].map((base) => outcome(writer.append([batch(base)], { base })));
    inner.appends[0]?.fail(diskFull());
    expect(await refused).toMatchObject(none('DISK_FULL'));
    const again = writer.append([batch(0)], { base: 0 });
    const behind = writer.append([batch(1)], { base: 1 });
    const settled = trackSettled(again, behind);
    inner.appends[3]?.succeed();
    inner.appends[4]?.succeed();
    inner.appends[1]?.fail(offsetMismatch());
    await tick();
    expect(settled).toEqual([]);
    inner.appends[2]?.fail(offsetMismatch());
    for (const outcomes of await Promise.all(inFlight)) expect(outcomes).toMatchObject(none('OFFSET_MISMATCH'));
    expect(await again).toEqual({ next: 1 });
    expect(await behind).toEqual({ next: 2 });
    const next = writer.append([batch(2)], { base: 2 });
    inner.appends[5]?.succeed();
    expect(await next).toEqual({ next: 3 });
  });

  it("that happens twice in a row rewinds to the second refused append's base", async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const first = outcome(writer.append([batch(0)], { base: 0 }));
    const inFlight = outcome(writer.append([batch(1)], { base: 1 }));
    inner.appends[0]?.fail(diskFull());
    await first;
    const second = outcome(writer.append([batch(0, 3)], { base: 0 }));
    const behind = outcome(writer.append([batch(3)], { base: 3 }));
    inner.appends[1]?.fail(offsetMismatch());
    inner.appends[2]?.fail(diskFull());
    inner.appends[3]?.fail(offsetMismatch());
    expect(await inFlight).toMatchObject(none('OFFSET_MISMATCH'));
    expect(await second).toMatchObject(none('DISK_FULL'));
    expect(await behind).toMatchObject(none('OFFSET_MISMATCH'));
    const third = writer.append([batch(0)], { base: 0 });
    inner.appends[4]?.succeed();
    expect(await third).toEqual({ next: 1 });
  });

  it('of the last in-flight append does not affect later ones', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const landed = writer.append([batch(0)], { base: 0 });
    const refused = outcome(writer.append([batch(1)], { base: 1 }));
    inner.appends[1]?.fail(diskFull());
    inner.appends[0]?.succeed();
    expect(await landed).toEqual({ next: 1 });
    expect(await refused).toMatchObject(none('DISK_FULL'));
    const again = writer.append([batch(1)], { base: 1 });
    inner.appends[2]?.succeed();
    expect(await again).toEqual({ next: 2 });
  });

  it('followed by a fatal failure also fails the appends sent afterwards', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const refused = outcome(writer.append([batch(0)], { base: 0 }));
    const inFlight = outcome(writer.append([batch(1)], { base: 1 }));
    inner.appends[0]?.fail(diskFull());
    expect(await refused).toMatchObject(none('DISK_FULL'));
    const again = outcome(writer.append([batch(0)], { base: 0 }));
    inner.appends[2]?.succeed();
    inner.appends[1]?.fail(new Error('EIO'));
    expect(await inFlight).toMatchObject(unknown('WRITER_FAILED'));
    expect(await again).toMatchObject(unknown('WRITER_FAILED'));
  });
});

describe('a flush', () => {
  it('waits for earlier appends but not for later ones', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const first = writer.append([batch(0)], { base: 0 });
    const flush = trackSettled(writer.flush());
    await tick();
    const second = writer.append([batch(1)], { base: 1 });
    inner.appends[0]?.succeed();
    await first;
    await tick();
    expect(flush).toEqual([0]); // otherwise a writer that is never idle would never be flushed
    inner.appends[1]?.succeed();
    await second;
    expect(inner.calls).toEqual(['flush']);
  });

  it('may be called concurrently, and the calls run one at a time', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const append = writer.append([batch(0)], { base: 0 });
    const flushes = trackSettled(writer.flush(), writer.flush(), writer.flush());
    await tick();
    expect(inner.calls).toEqual(['flush']);
    inner.appends[0]?.succeed();
    await append;
    await tick();
    expect(flushes).toEqual([0, 1, 2]);
    expect(inner.calls).toEqual(['flush', 'flush', 'flush']);
  });

  it('that fails reports a typed error and does not block the next one', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    inner.answers = { flush: () => Promise.reject(new Error('no flush')) };
    expect(await outcome(writer.flush())).toMatchObject({ code: 'WRITER_FAILED', cause: { message: 'no flush' } });
    inner.answers = {};
    await writer.flush();
  });

  it('of a closed writer is rejected', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    await writer.close();
    expect(await outcome(writer.flush())).toMatchObject(none('CLOSED'));
    const other = await openWriter(engine);
    await engine.close();
    expect(await outcome(other.flush())).toMatchObject(none('CLOSED'));
    expect(inner.calls).toEqual(['close']);
  });
});

describe('a seal', () => {
  it('runs after an earlier flush', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const append = writer.append([batch(0)], { base: 0 });
    inner.sealedAt = 1;
    const [flush, seal] = [writer.flush(), writer.seal()];
    await tick();
    expect(inner.calls).toEqual(['flush']);
    inner.appends[0]?.succeed();
    await Promise.all([append, flush]);
    expect(await seal).toEqual({ end: 1 });
    expect(inner.calls).toEqual(['flush', 'seal']);
    expect(await outcome(writer.ready(1))).toMatchObject(none('SEGMENT_SEALED'));
    await writer.flush();
  });

  it('resolves only after in-flight appends have settled, even if the engine seals first', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const append = writer.append([batch(0)], { base: 0 });
    inner.sealedAt = 1;
    const sealed = trackSettled(writer.seal(), append);
    await tick();
    expect(inner.calls).toEqual(['seal']);
    expect(sealed).toEqual([]);
    inner.appends[0]?.succeed();
    await tick();
    expect(sealed).toEqual([1, 0]);
  });

  it('fails if an earlier append fails, whatever the engine reports', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const append = outcome(writer.append([batch(0)], { base: 0 }));
    inner.sealedAt = 1;
    const seal = outcome(writer.seal());
    inner.appends[0]?.fail(new Error('EIO'));
    await append;
    expect(await seal).toMatchObject(none('WRITER_FAILED'));
    expect(await outcome(writer.seal())).toMatchObject(none('WRITER_FAILED'));
  });

  it("sets the segment's end to the base offset of an append that was refused", async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    const refused = outcome(writer.append([batch(0)], { base: 0 }));
    inner.sealedAt = 0;
    const seal = writer.seal();
    inner.appends[0]?.fail(diskFull());
    await refused;
    expect(await seal).toEqual({ end: 0 });
  });

  it('that failed requires recovery: appends are rejected and a retry gets the same error', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    inner.sealedAt = new Error('EIO');
    expect(await outcome(writer.seal())).toMatchObject(unknown('WRITER_FAILED'));
    expect(await outcome(writer.seal())).toMatchObject(unknown('WRITER_FAILED'));
    expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('WRITER_FAILED'));
    expect(inner.calls).toEqual(['seal']);
  });

  it('that failed with outcome none but is not retryable requires recovery', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    inner.sealedAt = new StorageError('FENCED', 'a higher epoch', { outcome: 'none' });
    expect(await outcome(writer.seal())).toMatchObject(none('FENCED'));
    expect(await outcome(writer.ready(1))).toMatchObject(none('FENCED'));
    inner.sealedAt = 0;
    expect(await outcome(writer.seal())).toMatchObject(none('FENCED'));
    expect(inner.calls).toEqual(['seal']);
  });

  it('with an unknown outcome requires recovery, even if the error is retryable', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    inner.sealedAt = new StorageError('TIMEOUT', 'no answer');
    expect(await outcome(writer.seal())).toMatchObject(unknown('TIMEOUT'));
    inner.sealedAt = 0;
    expect(await outcome(writer.seal())).toMatchObject(unknown('TIMEOUT'));
    expect(inner.calls).toEqual(['seal']);
  });

  it('that was temporarily refused still blocks appends', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    inner.sealedAt = diskFull();
    await outcome(writer.seal());
    expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('SEGMENT_SEALED'));
    expect(await outcome(writer.ready(1))).toMatchObject(none('SEGMENT_SEALED'));
  });

  it('is rejected if the writer is closed, or closes while the seal is queued', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    let flushed = (): void => {};
    const pending = new Promise<void>((resolve) => {
      flushed = resolve;
    });
    inner.answers = { flush: () => pending };
    const flush = outcome(writer.flush());
    const seal = outcome(writer.seal());
    await tick();
    const close = writer.close();
    flushed();
    await flush;
    expect(await seal).toMatchObject(none('CLOSED'));
    await close;
    expect(inner.calls).toEqual(['close']);
    expect(await outcome(writer.seal())).toMatchObject(none('CLOSED'));
  });
});

describe('credit', () => {
  it('is requested in bytes, and an invalid byte count is rejected', async () => {
    const { inner, engine } = guarded();
    const creditRequests: unknown[] = [];
    inner.answers = { ready: (...all: unknown[]) => void creditRequests.push(...all) };
    const writer = await openWriter(engine);
    for (const bytes of [0, 1, 2 * 1024 * 1024]) expect(writer.ready(bytes)).toBeUndefined();
    expect(creditRequests).toEqual([0, 1, 2 * 1024 * 1024]);
    for (const bytes of [-1, 0.5, 2 * 1024 * 1024 + 1, Number.NaN, '1'])
      expect(await outcome(writer.ready(bytes as number))).toMatchObject(none('INVALID_ARGUMENT'));
    expect(creditRequests.length).toBe(3);
  });

  it('is requested only once for all the appends rejected for lack of it', async () => {
    const { inner, engine } = guarded();
    const creditRequests: number[] = [];
    const waits: (() => void)[] = [];
    inner.answers = {
      ready: (...[bytes]: number[]) => {
        creditRequests.push(bytes ?? 0);
        return bytes === 61 ? undefined : new Promise<void>((resolve) => void waits.push(resolve));
      },
    };
    const writer = await openWriter(engine);
    for (const size of [100, 100, 101])
      expect(await outcome(writer.append([batch(0, 1, size)], { base: 0 }))).toMatchObject(none('BACKPRESSURE'));
    expect(creditRequests).toEqual([100]);
    // a smaller append may still fit
    const small = writer.append([batch(0, 1, 61)], { base: 0 });
    inner.appends[0]?.succeed();
    expect(await small).toEqual({ next: 1 });
    waits[0]?.();
    await tick();
    expect(await outcome(writer.append([batch(1)], { base: 1 }))).toMatchObject(none('BACKPRESSURE'));
    expect(creditRequests).toEqual([100, 61, 100]);
  });

  it('granted immediately by ready() supersedes an older pending request', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    inner.credit = new Promise(() => {}); // the engine is slow to grant credit
    expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('BACKPRESSURE'));
    inner.credit = undefined;
    expect(writer.ready(99)).toBeUndefined(); // does not imply credit for 100 bytes
    expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('BACKPRESSURE'));
    expect(writer.ready(100)).toBeUndefined();
    const append = writer.append([batch(0)], { base: 0 });
    inner.appends[0]?.succeed();
    expect(await append).toEqual({ next: 1 });
  });

  it('awaited through ready() is available even if an older request is still pending', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    inner.credit = new Promise(() => {});
    expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('BACKPRESSURE'));
    inner.credit = Promise.resolve();
    await writer.ready(100);
    inner.credit = undefined;
    const append = writer.append([batch(0)], { base: 0 });
    inner.appends[0]?.succeed();
    expect(await append).toEqual({ next: 1 });
  });

  it('is not requested again by an append while ready() is pending', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    let creditRequests = 0;
    inner.answers = {
      ready: () => {
        creditRequests++;
        return new Promise(() => {});
      },
    };
    await outcome(writer.append([batch(0)], { base: 0 }));
    expect(writer.ready(100)).toBeInstanceOf(Promise);
    await outcome(writer.append([batch(0)], { base: 0 }));
    expect(creditRequests).toBe(2);
  });

  it('granted to an older request does not satisfy a newer one', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    let grantOlderRequest = (): void => {};
    inner.credit = new Promise((resolve) => {
      grantOlderRequest = resolve;
    });
    await outcome(writer.append([batch(0, 1, 200)], { base: 0 }));
    let creditRequests = 0;
    inner.answers = {
      ready: () => {
        creditRequests++;
        return new Promise(() => {});
      },
    };
    await outcome(writer.append([batch(0, 1, 100)], { base: 0 }));
    expect(creditRequests).toBe(1);
    grantOlderRequest();
    await tick();
    await outcome(writer.append([batch(0, 1, 100)], { base: 0 }));
    expect(creditRequests).toBe(1);
  });

  it.each(['append', 'ready'] as const)(
    'fails the writer with a typed error if the engine throws instead of granting it (%s)',
    async (how) => {
      const { inner, engine } = guarded();
      inner.answers = {
        ready: () => {
          throw new TypeError('a bug');
        },
      };
      const writer = await openWriter(engine);
      const first = await outcome(how === 'append' ? writer.append([batch(0)], { base: 0 }) : writer.ready(1));
      expect(first).toMatchObject({ code: 'WRITER_FAILED' });
      if (how === 'append') expect(first).toMatchObject({ outcome: 'none', cause: { cause: { message: 'a bug' } } });
      expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('WRITER_FAILED'));
      expect(inner.appends.length).toBe(0);
    },
  );

  it("fails the writer with the engine's error if the wait is rejected", async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    inner.credit = Promise.reject(new StorageError('FENCED', 'a higher epoch'));
    expect(await outcome(writer.ready(1))).toMatchObject(unknown('FENCED'));
    expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('FENCED'));
  });

  it.each(['SEGMENT_SEALED', 'CLOSED', 'ABORTED'] as const)(
    'does not fail the writer if the wait ends with %s',
    async (code) => {
      const { inner, engine } = guarded();
      const writer = await openWriter(engine);
      inner.credit = Promise.reject(new StorageError(code, 'no more'));
      expect(await outcome(writer.ready(1))).toMatchObject(none(code));
      expect(await outcome(writer.append([batch(0)], { base: 0 }))).toMatchObject(none('BACKPRESSURE'));
      inner.credit = undefined;
      const append = writer.append([batch(0)], { base: 0 });
      inner.appends[0]?.succeed();
      expect(await append).toEqual({ next: 1 });
    },
  );
});

describe('a writer that is closed', () => {
  it("waits for in-flight appends, closes the engine's writer once, and is no longer counted", async () => {
    const metrics = new TestMetrics();
    const { inner, engine, clock } = guarded({ metrics });
    const writer = await openWriter(engine);
    expect(metrics.openWriters).toBe(1);
    const append = writer.append([batch(0)], { base: 0 });
    const close = writer.close();
    expect(writer.close()).toBe(close);
    expect(await outcome(writer.append([batch(1)], { base: 1 }))).toMatchObject(none('CLOSED'));
    const closed = trackSettled(close);
    await tick();
    expect(closed).toEqual([]);
    inner.appends[0]?.succeed();
    expect(await append).toEqual({ next: 1 });
    await close;
    expect(clock.pending).toBe(0);
    expect(inner.calls).toEqual(['close']);
    expect(metrics.openWriters).toBe(0);
    await engine.close();
    expect(metrics.openWriters).toBe(0);
  });

  it('abandons appends that the engine does not settle, and ignores late results', async () => {
    const metrics = new TestMetrics();
    const { inner, engine, clock } = guarded({ metrics });
    const writer = await openWriter(engine);
    const appends = [0, 1].map((base) => writer.append([batch(base)], { base }));
    const settled = trackSettled(...appends);
    const close = writer.close();
    await tick();
    await clock.advance(999);
    expect(settled).toEqual([]);
    await clock.advance(1);
    await close;
    for (const append of appends) expect(await outcome(append)).toMatchObject(unknown('CLOSED'));
    inner.appends[1]?.fail(new Error('late'));
    inner.appends[0]?.succeed();
    await tick();
    expect(metrics.inFlightBytes).toBe(0);
    expect(metrics.counters.get('robust_engine_append_bytes_total')?.value).toBe(0);
  });

  it('settles each append exactly once if an append fails during the close', async () => {
    const metrics = new TestMetrics();
    const { inner, engine, clock } = guarded({ metrics });
    const writer = await openWriter(engine);
    const appends = [0, 1, 2].map((base) => outcome(writer.append([batch(base)], { base })));
    const close = writer.close();
    await tick();
    await clock.advance(600);
    inner.appends[0]?.fail(new Error('EIO'));
    await tick();
    await clock.advance(400); // the close timeout has expired, but the timeout for appends after the failed one has not
    await close;
    expect(await appends[0]).toMatchObject(unknown('WRITER_FAILED'));
    expect(await appends[1]).toMatchObject(unknown('CLOSED'));
    expect(await appends[2]).toMatchObject(unknown('CLOSED'));
    await clock.advance(1000);
    expect(metrics.inFlightBytes).toBe(0);
    expect(clock.pending).toBe(0);
  });

  it('is subtracted from the open writer count only once, however often it is closed', async () => {
    const metrics = new TestMetrics();
    const { engine, clock } = guarded({ metrics });
    const [writer, other] = [await openWriter(engine), await openWriter(engine)];
    const append = outcome(writer.append([batch(0)], { base: 0 }));
    const closes = [writer.close(), engine.close()];
    await tick();
    await clock.advance(1000);
    await tick();
    await clock.advance(1000);
    await Promise.all(closes);
    expect(await append).toMatchObject(unknown('CLOSED'));
    expect(metrics.openWriters).toBe(0);
    await other.close();
    expect(metrics.openWriters).toBe(0);
  });

  it('stays closed when a seal ends late', async () => {
    const { inner, engine, clock } = guarded();
    const writer = await openWriter(engine);
    let end = (_: { end: number }): void => {};
    const pending = new Promise<{ end: number }>((resolve) => {
      end = resolve;
    });
    inner.answers = { seal: () => pending };
    const seal = writer.seal();
    await tick();
    const close = writer.close();
    await clock.advance(1000);
    await close;
    end({ end: 0 });
    expect(await seal).toEqual({ end: 0 });
    expect(await outcome(writer.flush())).toMatchObject(none('CLOSED'));
  });

  it('times out on a seal that the engine never finishes', async () => {
    const { inner, engine, clock } = guarded();
    const writer = await openWriter(engine);
    inner.answers = { seal: () => new Promise(() => {}) };
    writer.seal().catch(() => {});
    await tick();
    const close = trackSettled(writer.close());
    await clock.advance(999);
    expect(inner.calls).toEqual([]);
    await clock.advance(1);
    expect(close).toEqual([0]);
    expect(inner.calls).toEqual(['close']);
  });

  it("settles its appends even if the engine's close throws", async () => {
    const { inner, engine, clock } = guarded();
    const writer = await openWriter(engine);
    const append = outcome(writer.append([batch(0)], { base: 0 }));
    inner.answers = {
      close: () => {
        throw new Error('stuck');
      },
    };
    const close = outcome(writer.close());
    await tick();
    await clock.advance(1000);
    expect(await append).toMatchObject(unknown('CLOSED'));
    expect(await close).toMatchObject({ code: 'IO_ERROR', cause: { message: 'stuck' } });
  });

  it('answers queries before the close and rejects them afterwards', async () => {
    const { inner, engine } = guarded();
    const writer = await openWriter(engine);
    inner.answers = { state: async () => new Uint8Array([7]), offsetForTimestamp: async () => undefined };
    expect(await writer.state()).toEqual(new Uint8Array([7]));
    expect(await writer.offsetForTimestamp(1)).toBeUndefined();
    await writer.close();
    expect(await outcome(writer.state())).toMatchObject(none('CLOSED'));
    expect(await outcome(writer.offsetForTimestamp(1))).toMatchObject(none('CLOSED'));
    expect(() => writer.offsets()).toThrow('closed');
  });
});

import { StorageError } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import { GrowingFile } from '../../src/log/growing-file.ts';
import type { RetryingStore } from '../../src/store/retrying.ts';

type Attempt = (
  body: readonly Uint8Array[] | AsyncIterable<Uint8Array>,
  options: { readonly takesNoMore?: () => void },
) => Promise<void>;

/** A file on a store whose first appends are scripted, with a record of all attempts and events. */
function world(attempts: Attempt[], timeoutMs = 1000) {
  const clock = new VirtualClock();
  const tried: string[] = [];
  const told: string[] = [];
  const append: RetryingStore['append'] = async (key, at, body, options = {}) => {
    tried.push(`${key} at ${at}`);
    const attempt = attempts.shift();
    if (attempt !== undefined) await attempt(body, options);
    else for await (const _ of body);
  };
  let files = 0;
  const file = new GrowingFile({
    // only `append` is called
    store: { append } as RetryingStore,
    clock,
    random: new SeededRandom(1),
    limitBytes: 10,
    timeoutMs,
    keyOf: (object) => object,
    next: async () => ({ object: `file-${++files}`, number: files }),
    opened: (object) => told.push(`opened ${object}`),
    closed: (object) => told.push(`closed ${object}`),
    pin: () => () => {},
    doubt: (object) => told.push(`doubt ${object}`),
  });
  /** Advances the clock until the promise settles. */
  const settled = async <T>(running: Promise<T>): Promise<T> => {
    let isSettled = false;
    running.then(
      () => (isSettled = true),
      () => (isSettled = true),
    );
    while (!isSettled) await clock.advance(10);
    return await running;
  };
  return { file, tried, told, settled, clock };
}

const fails =
  (code: 'STORE_UNAVAILABLE' | 'STORE_DENIED' | 'SEGMENT_LOST' | 'STORE_MISCONFIGURED'): Attempt =>
  async () => {
    const retryable = code === 'STORE_UNAVAILABLE' || code === 'STORE_DENIED';
    throw new StorageError(code, 'injected failure', { retryable });
  };
const succeeds: Attempt = async (body) => {
  for await (const _ of body);
};

const fourBytes = [Buffer.from('four')];

describe('a growing file', () => {
  test('accepts consecutive appends until it is full', async () => {
    const { file, tried, told } = world([]);
    const places = [];
    for (let i = 0; i < 4; i++) places.push(await file.append(fourBytes, {}));
    expect(tried).toEqual(['file-1 at 0', 'file-1 at 4', 'file-1 at 8', 'file-2 at 0']);
    expect(places.map(({ object, from }) => `${object} ${from}`)).toEqual([
      'file-1 0',
      'file-1 4',
      'file-1 8',
      'file-2 0',
    ]);
    expect(told).toEqual(['opened file-1', 'closed file-1', 'opened file-2']);
  });

  test('rolls when the store reports that it accepts no more appends', async () => {
    const { file, tried, told } = world([async (_, { takesNoMore }) => takesNoMore?.()]);
    for (let i = 0; i < 3; i++) await file.append(fourBytes, {});
    expect(tried).toEqual(['file-1 at 0', 'file-2 at 0', 'file-2 at 4']);
    expect(told).toEqual(['opened file-1', 'closed file-1', 'opened file-2']);
  });

  test.each(['STORE_UNAVAILABLE', 'SEGMENT_LOST'] as const)(
    'rolls after a transient failure, or when it was deleted externally: %s',
    async (code) => {
      const { file, tried, told, settled } = world([succeeds, fails(code)]);
      await file.append(fourBytes, {});
      expect(await settled(file.append(fourBytes, {}))).toMatchObject({ object: 'file-2', number: 2, from: 0 });
      expect(tried).toEqual(['file-1 at 0', 'file-1 at 4', 'file-2 at 0']);
      expect(told).toEqual(['opened file-1', 'closed file-1', 'opened file-2']);
    },
  );

  test('is reported as possibly existing when its creation has an unknown outcome', async () => {
    const { file, told, settled } = world([fails('STORE_UNAVAILABLE')]);
    await settled(file.append(fourBytes, {}));
    expect(told).toEqual(['doubt file-1', 'opened file-2']);
  });

  test('reuses its name on retry if it was definitely not created', async () => {
    const refused: Attempt = async () => {
      throw new StorageError('STORE_UNAVAILABLE', 'standby', { outcome: 'none', retryable: true });
    };
    const { file, tried, told, settled } = world([refused, refused]);
    await settled(file.append(fourBytes, {}));
    expect(tried).toEqual(['file-1 at 0', 'file-1 at 0', 'file-1 at 0']);
    expect(told).toEqual(['opened file-1']);
  });

  test('does not retry permanent errors', async () => {
    const { file, tried, settled } = world([fails('STORE_MISCONFIGURED')]);
    await expect(settled(file.append(fourBytes, {}))).rejects.toMatchObject({ code: 'STORE_MISCONFIGURED' });
    expect(tried).toEqual(['file-1 at 0']);
  });

  test('gives up after the timeout', async () => {
    const { file, settled } = world(Array.from({ length: 100 }, () => fails('STORE_UNAVAILABLE')));
    await expect(settled(file.append(fourBytes, {}))).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
  });

  test('gives up sooner on errors that need an operator than on an outage', async () => {
    const failures = Array.from({ length: 100 }, () => fails('STORE_DENIED'));
    const { file, settled, clock } = world([...failures], 60_000);
    await expect(settled(file.append(fourBytes, {}))).rejects.toMatchObject({ code: 'STORE_DENIED' });
    expect(clock.monotonic()).toBeGreaterThan(5000);
    expect(clock.monotonic()).toBeLessThan(10_000);
  });

  test('refuses appends after close', async () => {
    const { file } = world([]);
    await file.append(fourBytes, {});
    await file.close();
    await expect(file.append(fourBytes, {})).rejects.toMatchObject({ code: 'CLOSED' });
  });
});

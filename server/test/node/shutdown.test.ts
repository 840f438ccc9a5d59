import { silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { Shutdown, type StopSteps } from '../../src/node/shutdown.ts';

const never = (): Promise<void> => new Promise(() => {});

/**
 * Stops three components. `closeStorage` receives a promise that resolves when the shutdown abandons in-flight work.
 */
function stop(
  given: Partial<StopSteps> & {
    drainTimeoutMs?: number;
    closeMeta?(): Promise<void>;
    closeBroker?(): Promise<void>;
    closeStorage?(abandoned: Promise<void>): Promise<void>;
  },
) {
  const { drainTimeoutMs = 10_000, closeStorage = async () => {}, closeBroker, closeMeta, ...steps } = given;
  const clock = new VirtualClock();
  const start = clock.monotonic();
  const events: string[] = [];
  const note = (event: string): void => void events.push(`${clock.monotonic() - start} ${event}`);
  const abandoned = Promise.withResolvers<void>();
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_, message) => void warnings.push(message) };
  const shutdown = new Shutdown({ clock, logger, drainTimeoutMs });
  shutdown.add('meta', closeMeta ?? (async () => note('meta')));
  shutdown.addStorage(() => closeStorage(abandoned.promise));
  shutdown.addStorageClient('broker', closeBroker ?? (async () => note('broker')));
  const abandon = (): void => {
    note('abandon');
    abandoned.resolve();
  };
  shutdown.stop({ drain: async () => {}, isMetaAvailable: () => true, abandon, ...steps }).then(
    () => note('stopped'),
    (error) => note(`${error.code}: ${error.message}`),
  );
  return { clock, events, warnings };
}

test('components close in reverse order, even if one fails, and no timer is left', async () => {
  const { clock, events } = stop({ closeStorage: () => Promise.reject(new Error('broken')) });
  await new Promise(setImmediate);
  expect(events).toEqual(['0 broker', '0 meta', '0 stopped']);
  expect(clock.pending).toBe(0);
});

test('without Meta, the shutdown does not wait for the drain timeout', async () => {
  const { clock, events } = stop({
    drain: never,
    isMetaAvailable: () => false,
    closeStorage: (abandoned) => abandoned,
  });
  await clock.advance(60_000);
  expect(events).toEqual(['1000 abandon', '1000 broker', '1000 meta', '1000 stopped']);
});

test.each([
  ['closeStorage', [expect.stringContaining('without sealing segments')]],
  ['closeMeta', []],
])('losing Meta causes a warning only while storage is open: %s is slow', async (slow, expected) => {
  const { clock, events, warnings } = stop({ [slow]: never, isMetaAvailable: () => false });
  await clock.advance(0);
  await clock.advance(2000);
  expect(events).toContain('1000 abandon');
  expect(warnings).toEqual(expected);
});

test('a broker that keeps retrying after storage was abandoned does not delay the shutdown', async () => {
  const { clock, events } = stop({ closeBroker: never, isMetaAvailable: () => false });
  await clock.advance(60_000);
  expect(events).toEqual(['1000 abandon', '2000 meta', '2000 stopped']);
});

test('work still pending after 20 s is abandoned, and the shutdown succeeds', async () => {
  const { clock, events } = stop({ drain: never, closeStorage: (abandoned) => abandoned });
  await clock.advance(60_000);
  expect(events).toEqual(['10000 broker', '20000 abandon', '20000 meta', '20000 stopped']);
});

test.each([
  [0, 28_000],
  [10_000, 28_000],
  [60_000, 128_000],
])(
  'with a drain timeout of %i ms, a component that never closes is reported after %i ms',
  async (drainTimeoutMs, ms) => {
    const { clock, events } = stop({ drainTimeoutMs, closeStorage: never });
    await clock.advance(200_000);
    expect(events.at(-1)).toBe(
      `${ms} STOP_TIMED_OUT: storage has not closed ${ms} ms after the stop began; also still open: meta`,
    );
  },
);

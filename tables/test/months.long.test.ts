import { TABLES_DEFAULTS } from '@robustmq/core/internal/settings';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { openWorld } from './world.ts';

const HOUR_MS = 3_600_000;
const COMMITS_PER_MONTH = 30 * 24;

/** Stretches the writers' polls, of which a month would have five million. */
class CoarseClock extends VirtualClock {
  override timer(delayMs, run) {
    return super.timer(delayMs === 500 ? HOUR_MS / 4 : delayMs, run);
  }
}

test('with a commit every hour for three months, only the data files grow, by one a day', async () => {
  const { meta, store, create, append, start } = await openWorld();
  const clock = new CoarseClock();
  await create('t', { table: {} });
  const tables = await start({ ...TABLES_DEFAULTS, clock });
  const peaksOfMonth = async () => {
    const peaks = {};
    for (let hour = 0; hour < COMMITS_PER_MONTH; hour++) {
      await append('t', ['value'], { timestamp: clock.wall() });
      await clock.advance(HOUR_MS);
      const sizes = {
        rowBytes: (await meta.list({ prefix: 'table/' })).entries.reduce((sum, { value }) => sum + value.length, 0),
        metadataFiles: store.names('t/metadata/').length,
        metadataBytes: JSON.stringify(store.metadata('t')).length,
        timers: clock.pending,
      };
      for (const [name, size] of Object.entries(sizes)) peaks[name] = Math.max(peaks[name] ?? 0, size);
    }
    return peaks;
  };
  const [first, , third] = [await peaksOfMonth(), await peaksOfMonth(), await peaksOfMonth()];
  for (const name of Object.keys(first)) expect(third[name], name).toBeLessThanOrEqual(1.1 * first[name]);
  expect(store.names('t/data/').length).toBeLessThan(90 + 48);
  expect([store.values('t').length, tables.warnings()]).toEqual([3 * COMMITS_PER_MONTH, []]);
});

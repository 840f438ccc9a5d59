import { expect, test } from 'vitest';
import { quietTimeMs } from '../../src/mirror/compare/producers.ts';
import { Lag } from '../../src/mirror/lag.ts';

/** A producer writes to its partitions in turn. The promotion begins `sinceMs` after its last write. */
function quietAfter(pauseMs, sinceMs, partitions) {
  let now = 0;
  const lags = Array.from({ length: partitions }, () => new Lag({ monotonic: () => now }));
  for (let end = 0; end < 1000; end++) {
    now += pauseMs;
    lags[end % partitions].sawSourceEnd(end);
  }
  now += sinceMs;
  return quietTimeMs({ refreshIntervalMs: 5000 }, [{ shards: lags }]);
}

test.each([1, 12])('a promotion outwaits the pauses of a producer with %i partitions, up to 20 s', (partitions) => {
  for (const pauseMs of [4000, 10_000, 20_000])
    for (const sinceMs of [0, pauseMs / 2])
      expect(sinceMs + quietAfter(pauseMs, sinceMs, partitions)).toBeGreaterThan(pauseMs);
  for (const [pauseMs, sinceMs] of [
    [10, 0],
    [10_000, 60_000],
    [20_001, 0],
  ])
    expect(quietAfter(pauseMs, sinceMs, partitions)).toBe(3000);
});

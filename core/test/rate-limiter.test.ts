import { expect, test } from 'vitest';
import { SeededRandom } from '../src/internal/testing.ts';
import { RateLimiter } from '../src/runtime/async/rate-limiter.ts';

const SEEDS = Array.from({ length: 20 }, (_, seed) => seed);
const DAY_MS = 86_400_000;

function open(limit, now = 0) {
  const clock = { now, monotonic: () => clock.now };
  return { clock, limiter: new RateLimiter(clock, limit) };
}

/** Takes random amounts at random times, after up to a year of uptime. Each use is granted when its wait ends. */
function randomUses(seed) {
  const random = new SeededRandom(seed);
  const rate = Math.ceil(10 ** (random.next() * 9));
  const burst = seed % 4 === 0 ? 0 : rate * random.next() * 3;
  const { clock, limiter } = open({ rate, burst }, random.next() * 365 * DAY_MS);
  const uses = Array.from({ length: 300 }, () => {
    clock.now += random.next() < 0.02 ? random.next() * 30 * DAY_MS : random.next() ** 4 * 5000;
    const count = rate * random.next() ** 4 * 5;
    return { count, askedAt: clock.now, grantedAt: clock.now + limiter.take(count) };
  });
  return { uses, msPerToken: 1000 / rate, burst };
}

test.each(SEEDS)('no period is granted more than the burst plus the rate times its length (seed %i)', (seed) => {
  const { uses, msPerToken, burst } = randomUses(seed);
  let excessMs = 0;
  for (const [first, { askedAt }] of uses.entries()) {
    let total = 0;
    for (const { count, grantedAt } of uses.slice(first)) {
      total += count;
      excessMs = Math.max(excessMs, (total - burst) * msPerToken - (grantedAt - askedAt));
    }
  }
  expect(excessMs).toBeLessThan(0.001);
});

test.each(SEEDS)('uses are granted in order, and wait only for earlier ones and their own cost (seed %i)', (seed) => {
  const { uses, msPerToken } = randomUses(seed);
  let previous = 0;
  for (const { count, askedAt, grantedAt } of uses) {
    expect(grantedAt).toBeGreaterThan(previous - 0.001);
    expect(grantedAt).toBeLessThan(Math.max(previous, askedAt) + count * msPerToken + 0.001);
    previous = grantedAt;
  }
});

test('a caller that always waits gets exactly the rate for six months', () => {
  const { clock, limiter } = open({ rate: 7, intervalMs: 60_000, burst: 3 });
  let granted = 0;
  for (; clock.now < 180 * DAY_MS; granted++) clock.now += limiter.take(1);
  expect(Math.abs(granted - (3 + 7 * 180 * 24 * 60))).toBeLessThanOrEqual(1);
});

test('single bytes are counted at a gigabyte a second after a year of uptime', () => {
  const { limiter } = open({ rate: 1e9, burst: 0 }, 365 * DAY_MS);
  for (let byte = 0; byte < 1e6; byte++) limiter.take(1);
  expect(limiter.delayMs(0)).toBe(1);
});

test('tokens grow from the initial amount to the burst', () => {
  const { clock, limiter } = open({ rate: 10, burst: 5, initial: 1 });
  expect([limiter.available(), limiter.delayMs(1), limiter.delayMs(3)]).toEqual([1, 0, 200]);
  clock.now = DAY_MS;
  expect([limiter.available(), limiter.take(7), limiter.paidAt]).toEqual([5, 200, DAY_MS + 200]);
});

test('a use that is charged late is paid from its own time, but earns no tokens twice', () => {
  const { clock, limiter } = open({ rate: 1000, burst: 0 });
  clock.now = 50;
  expect([limiter.take(100, 20), limiter.take(100, 10)]).toEqual([100, 210]);
});

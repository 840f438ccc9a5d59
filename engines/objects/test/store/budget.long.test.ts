import { isStorageError } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { cases } from '../../../../test/support/seeds.ts';
import { RequestBudget, START_REQUESTS } from '../../src/store/budget.ts';
import type { Priority } from '../../src/store/retrying-options.ts';

const HOUR_MS = 3_600_000;
const MINUTE_MS = 60_000;

/** Takes requests from a budget, and records when each was admitted. */
class BudgetClient {
  readonly clock: VirtualClock;
  readonly budget: RequestBudget;
  readonly admitted: { readonly at: number; readonly priority: Priority; readonly number: number }[] = [];
  #requestCount = 0;

  constructor(putsPerHour: number, clock: VirtualClock = new VirtualClock()) {
    this.clock = clock;
    this.budget = new RequestBudget({ putsPerHour }, this.clock);
  }

  /** Starts with the full burst available. */
  static async withFullBurst(putsPerHour: number): Promise<BudgetClient> {
    const client = new BudgetClient(putsPerHour);
    await client.clock.advance(HOUR_MS);
    return client;
  }

  async request(priority: Priority, signal?: AbortSignal): Promise<void> {
    const number = this.#requestCount++;
    const wait = this.budget.take('put', priority, signal);
    // do not await an immediate grant, because the clock may advance before the next microtask
    if (wait !== undefined) await wait;
    this.admitted.push({ at: this.clock.monotonic(), priority, number });
  }
}

const priorities = fc.constantFrom<Priority>('hot', 'cold', 'upkeep');

test('no one-hour window exceeds the limit, even if each request arrives up to a minute late', async () => {
  const requestRounds = fc.array(
    fc.record({
      priority: priorities,
      count: fc.integer({ min: 1, max: 80 }),
      pauseMs: fc.integer({ min: 0, max: HOUR_MS }),
    }),
    { minLength: 1, maxLength: 12 },
  );
  const lateness = fc.iterator(fc.integer({ min: 0, max: MINUTE_MS }), { minLength: Number.POSITIVE_INFINITY });
  await fc.assert(
    fc.property(fc.integer({ min: 60, max: 400 }), requestRounds, lateness, async (perHour, rounds, late) => {
      const client = new BudgetClient(perHour);
      for (const { priority, count, pauseMs } of rounds) {
        for (let i = 0; i < count; i++) void client.request(priority);
        await client.clock.advance(pauseMs);
      }
      await client.clock.advance(20 * HOUR_MS);
      expect(client.admitted).toHaveLength(rounds.reduce((sum, { count }) => sum + count, 0));
      const arrivals = client.admitted.map(({ at }) => at + (late.next().value ?? 0)).sort((a, b) => a - b);
      arrivals.forEach((arrival, i) => {
        const next = arrivals[i + perHour];
        if (next !== undefined) expect(next - arrival).toBeGreaterThanOrEqual(HOUR_MS);
      });
    }),
    { numRuns: cases(60) },
  );
});

test('requests are admitted by priority, then in order', async () => {
  await fc.assert(
    fc.property(fc.array(priorities, { minLength: 1, maxLength: 60 }), async (asked) => {
      const client = new BudgetClient(60);
      for (let i = 0; i < 6; i++) void client.request('hot'); // uses up the burst
      for (const priority of asked) void client.request(priority);
      await client.clock.advance(3 * HOUR_MS);
      const order = ['hot', 'cold', 'upkeep'].flatMap((priority) =>
        asked.flatMap((one, i) => (one === priority ? [i + 6] : [])),
      );
      expect(client.admitted.slice(6).map(({ number }) => number)).toEqual(order);
    }),
    { numRuns: cases(60) },
  );
});

describe('an exhausted budget', () => {
  test('admits live data next, even if maintenance has waited longer', async () => {
    const client = await BudgetClient.withFullBurst(1000);
    for (let i = 0; i < 100; i++) void client.request('hot');
    void client.request('upkeep');
    await client.clock.advance(1000);
    void client.request('hot');
    // refills at 900 per hour
    await client.clock.advance(4000);
    expect(client.admitted.slice(100).map(({ priority }) => priority)).toEqual(['hot']);
  });

  test('predicts how long the next request waits', async () => {
    const client = await BudgetClient.withFullBurst(100);
    expect(client.budget.delayMs('put')).toBe(0);
    for (let i = 0; i < 14; i++) void client.request('hot');
    const delay = client.budget.delayMs('put');
    expect(delay).toBeGreaterThan(4 * 36_000);
    void client.request('hot');
    await client.clock.advance(delay - 1000);
    expect(client.admitted).toHaveLength(14);
    await client.clock.advance(1002);
    expect(client.admitted).toHaveLength(15);
  });

  test('drops an aborted request immediately, and leaves no timer', async () => {
    const client = new BudgetClient(60);
    for (let i = 0; i < 6; i++) void client.request('hot');
    const abort = new AbortController();
    const waiting = client.request('hot', abort.signal);
    expect(client.clock.pending).toBe(1);
    abort.abort();
    await expect(waiting).rejects.toSatisfy((error) => isStorageError(error, 'ABORTED'));
    await expect(client.request('hot', abort.signal)).rejects.toSatisfy((error) => isStorageError(error, 'ABORTED'));
    expect(client.clock.pending).toBe(0);
  });

  test('rejects waiting requests on close', async () => {
    const client = new BudgetClient(60);
    for (let i = 0; i < 6; i++) void client.request('hot');
    const waiting = [client.request('hot'), client.request('upkeep')];
    client.budget.close();
    for (const one of [...waiting, client.request('cold')])
      await expect(one).rejects.toSatisfy((error) => isStorageError(error, 'CLOSED'));
    expect(client.clock.pending).toBe(0);
  });
});

test('maintenance leaves a quarter of the burst to others', async () => {
  const client = await BudgetClient.withFullBurst(400);
  for (let i = 0; i < 40; i++) void client.request('upkeep');
  await client.clock.advance(0);
  expect(client.admitted).toHaveLength(30);
  expect(client.budget.left('put')).toBe(10);
});

test('puts and gets have separate budgets, and nothing waits without one', () => {
  const budget = new RequestBudget({ getsPerHour: 60 }, new VirtualClock());
  expect(budget.left('put')).toBe(Number.POSITIVE_INFINITY);
  expect(budget.left('get')).toBe(6);
  for (let i = 0; i < 1000; i++) expect(budget.take('put', 'hot')).toBeUndefined();
  expect(budget.delayMs('put')).toBe(0);
});

test('the hourly limit holds even if the burst arrives late and all other requests on time', async () => {
  const client = await BudgetClient.withFullBurst(400);
  for (let i = 0; i < 500; i++) void client.request('hot');
  await client.clock.advance(2 * HOUR_MS);
  const late = HOUR_MS + MINUTE_MS;
  const arrivals = client.admitted.map(({ at }) => (at === HOUR_MS ? late : at)).filter((at) => at >= late);
  expect(arrivals.filter((at) => at < late + HOUR_MS).length).toBeLessThanOrEqual(400);
});

describe('a newly started process', () => {
  test.each([
    [60, 6],
    [600, START_REQUESTS.put],
    [3600, START_REQUESTS.put],
  ])(
    'with a budget of %i puts per hour gets %i puts immediately, and the full burst later',
    async (perHour, atOnce) => {
      const client = new BudgetClient(perHour);
      expect(client.budget.left('put')).toBe(atOnce);
      expect(client.budget.burst('put')).toBe(perHour / 10);
      for (let i = 0; i < atOnce + 1; i++) void client.request('hot');
      expect(client.admitted).toHaveLength(atOnce);
      await client.clock.advance(2 * HOUR_MS);
      expect(client.budget.left('put')).toBe(perHour / 10);
    },
  );

  test('exceeds the hourly limit by at most the startup requests, however often it restarts', async () => {
    const lifetimes = fc.array(fc.integer({ min: 1, max: 20 * MINUTE_MS }), { minLength: 1, maxLength: 20 });
    await fc.assert(
      fc.property(fc.integer({ min: 60, max: 800 }), lifetimes, async (perHour, lifetimesMs) => {
        const clock = new VirtualClock();
        const starts: number[] = [];
        const passed: number[] = [];
        const runProcess = async (idleMs: number, lifeMs: number): Promise<void> => {
          const client = new BudgetClient(perHour, clock);
          starts.push(clock.monotonic());
          await clock.advance(idleMs);
          for (let i = 0; i < 2 * perHour; i++) client.request('hot').catch(() => {});
          await clock.advance(lifeMs);
          passed.push(...client.admitted.map(({ at }) => at));
          client.budget.close();
        };
        // one process with its full burst, then a series of restarts
        await runProcess(HOUR_MS, 1);
        for (const lifeMs of lifetimesMs) await runProcess(0, lifeMs);
        await runProcess(0, HOUR_MS);
        passed.forEach((from, i) => {
          const startsWithin = starts.filter((at) => at >= from && at < from + HOUR_MS).length;
          const count = passed.slice(i).findIndex((at) => at >= from + HOUR_MS);
          expect(count < 0 ? passed.length - i : count).toBeLessThanOrEqual(
            perHour + startsWithin * START_REQUESTS.put,
          );
        });
      }),
      { numRuns: cases(25) },
    );
  });
});

import { noopMetrics, silentLogger } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { afterEach, describe, expect, it } from 'vitest';
import { Coordinator } from '../../src/state/coordinator.ts';
import { DueTimes } from '../../src/state/due-times.ts';
import { FakeStorage } from '../fake-storage.ts';

const DAY = 86_400_000;

it('DueTimes returns keys in time order after any sets, moves and deletes', () => {
  const random = new SeededRandom(1);
  const due = new DueTimes();
  const model = new Map();
  for (let i = 0; i < 5000; i++) {
    const key = Math.floor(random.next() * 300);
    const dice = random.next();
    if (dice < 0.6) {
      const at = Math.floor(random.next() * 1000);
      due.set(key, at);
      model.set(key, at);
    } else if (dice < 0.8) {
      due.delete(key);
      model.delete(key);
    } else {
      const now = Math.floor(random.next() * 300);
      const taken = due.take(now);
      const first = Math.min(...model.values());
      expect(taken === undefined ? first > now : model.get(taken) === first && first <= now).toBe(true);
      model.delete(taken);
    }
    expect(due.next).toBe(Math.min(...model.values()));
    expect(due.get(key)).toBe(model.get(key));
  }
  expect(due.size).toBe(model.size);
});

/** Emits each id when it is due, at most three per tick. */
const alarms = {
  create: () => new DueTimes(),
  apply: () => {},
  handle: (state, { id, after }, nowMs) => {
    state.set(id, nowMs + after);
    return { records: [], out: [] };
  },
  due: (state) => state.next,
  tick: (state, nowMs) => {
    const out = [];
    for (let id = state.take(nowMs); id !== undefined; id = out.length < 3 ? state.take(nowMs) : undefined)
      out.push({ id, nowMs });
    return { records: [], out };
  },
  owed: () => [],
};

describe('A machine', () => {
  const open = [];
  afterEach(async () => {
    for (const coordinator of open.splice(0)) await coordinator.close();
  });

  async function openAlarms(clock) {
    const rung = [];
    const coordinator = await Coordinator.open({
      storage: new FakeStorage(),
      topic: '__groups',
      machine: alarms,
      clock,
      logger: silentLogger,
      metrics: noopMetrics,
      deliver: (out) => rung.push(out),
    });
    open.push(coordinator);
    await clock.advance(0);
    return { coordinator, rung };
  }

  it('is ticked when something is due, with one timer for all shards', async () => {
    const clock = new VirtualClock();
    const { coordinator, rung } = await openAlarms(clock);
    const start = clock.wall();
    for (const [id, after] of Object.entries({ later: 500, soon: 20, year: 365 * DAY, middle: 100 }))
      coordinator.run(id, { id, after });
    expect(clock.pending).toBe(1);
    await clock.advance(600);
    expect(rung.map(({ id, nowMs }) => [id, nowMs - start])).toEqual([
      ['soon', 20],
      ['middle', 100],
      ['later', 500],
    ]);
    await clock.advance(364 * DAY);
    expect(rung).toHaveLength(3);
    await clock.advance(DAY);
    expect(rung.at(-1)).toEqual({ id: 'year', nowMs: start + 365 * DAY });
  });

  it('is ticked again if something is still due', async () => {
    const clock = new VirtualClock();
    const { coordinator, rung } = await openAlarms(clock);
    for (let id = 0; id < 10; id++) coordinator.runOn(0, { id, after: 100 });
    await clock.advance(150);
    expect(rung).toHaveLength(10);
  });

  it('is unaffected by wall clock jumps', async () => {
    const clock = new VirtualClock();
    const wall = clock.wall.bind(clock);
    const { coordinator, rung } = await openAlarms(clock);
    coordinator.run('a', { id: 'a', after: 1000 });
    clock.wall = () => wall() + 30 * DAY;
    await clock.advance(900);
    expect(rung).toEqual([]);
    clock.wall = () => wall() - 30 * DAY;
    await clock.advance(100);
    expect(rung).toEqual([{ id: 'a', nowMs: wall() }]);
  });
});

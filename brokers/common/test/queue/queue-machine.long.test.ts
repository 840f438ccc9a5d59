import { RobustError } from '@robustmq/core';
import { expect, test } from 'vitest';
import { EntryBudget } from '../../src/queue/entry-budget.ts';
import { queueMachine } from '../../src/queue/queue-machine.ts';
import { WINDOW_SIZE } from '../../src/queue/window.ts';
import { bytesOf } from '../../src/state/step-queue.ts';

const SOURCE = { topicId: 't', shard: 0 };

/** Drives the queue state machine, and holds its log and the publications whose outcome is still pending. */
class MachineDriver {
  now = 1000;
  log = new Map();
  dying = [];
  publications = [];
  readonly machine;
  state;

  constructor(budget = new EntryBudget()) {
    this.machine = queueMachine({ budget, host: { answered: (told) => this.dying.push(told) }, shardAt: () => ({}) });
    this.state = this.machine.create();
    this.machine.loaded(this.state);
  }

  ask(type, request = {}, queue = 'queue:q') {
    let answer: unknown;
    const to = { answered: (given) => (answer = given) };
    this.step(this.machine.handle(this.state, { type, queue, to, ...SOURCE, ...request }, this.now));
    return answer;
  }

  step({ records, out, publish, isDivisible }) {
    if (!isDivisible && records.reduce((sum, record) => sum + bytesOf(record), 0) > 1_000_000)
      throw new Error('the step does not fit in a batch');
    for (const record of records) {
      this.log.delete(record.key);
      if (record.value !== null) this.log.set(record.key, record.value);
      this.machine.apply(this.state, record);
    }
    for (const { to, answer } of out) to.answered(answer);
    if (publish !== undefined) this.publications.push(publish);
  }

  advanceTime(ms) {
    this.now += ms;
    while (this.machine.due(this.state) <= this.now) this.step(this.machine.tick(this.state, this.now));
  }

  /** The state that a new owner rebuilds from the compacted log. */
  replayed() {
    const state = this.machine.create();
    for (const [key, value] of this.log) this.machine.apply(state, { key, value });
    return state;
  }

  take(consumer, max, messages, maxDeliveries = 3) {
    const from = this.ask('look', { sources: [SOURCE], consumer }).windows[0].wanted;
    if (from === null) return [];
    const rest = messages.filter(({ offset }) => offset >= from).slice(0, 300);
    const stretch = { from, to: (rest.at(-1)?.offset ?? from - 1) + 1, messages: rest };
    return this.ask('take', { consumer, max, maxDeliveries, stretch }).taken;
  }
}

function startedDriver(budget = undefined) {
  const run = new MachineDriver(budget);
  run.ask('begin', { starts: [0] });
  return run;
}

function stored(state) {
  const windows = [...state.queues.values()].flatMap((queue) => [...queue.windows.values()]);
  const used = windows.filter(({ next, size }) => next + size > 0);
  return JSON.parse(JSON.stringify(used.map((window) => [window.next, window.entries().map(sorted)])));
}

const sorted = (entry) =>
  Object.entries(entry)
    .filter(([, value]) => value !== undefined)
    .sort();

test.each([1, 2, 3, 4, 5])('seed %i: each message is accepted or dead-lettered once, in order per key', (seed) => {
  let bits = seed;
  const randomBelow = (limit) => {
    bits = (Math.imul(bits, 1664525) + 1013904223) >>> 0;
    return Math.floor((bits / 2 ** 32) * limit);
  };
  const all = Array.from({ length: 500 }, (_, offset) => ({
    offset,
    key: randomBelow(40),
    isExpired: randomBelow(30) === 0,
  }));
  const messages = all.filter(() => randomBelow(10) > 0);
  const open = new Map(messages.filter(({ isExpired }) => !isExpired).map(({ offset, key }) => [offset, key]));
  const deliveries = new Map();
  const run = startedDriver();
  let held = [];
  let letters = 0;
  for (let steps = 0; open.size > 0; steps++) {
    expect(steps).toBeLessThan(50_000);
    const what = randomBelow(100);
    const consumer = `c${randomBelow(4)}`;
    if (what < 30)
      for (const taken of run.take(consumer, 1 + randomBelow(20), messages)) {
        const [oldestOfKey] = [...open].find(([, key]) => key === open.get(taken.offset)) ?? [];
        expect(oldestOfKey).toBe(taken.offset);
        expect(taken.deliveries).toBe((deliveries.get(taken.offset) ?? 0) + 1);
        expect(taken.deliveries).toBeLessThanOrEqual(3);
        deliveries.set(taken.offset, taken.deliveries);
        held.push({ consumer, offset: taken.offset });
      }
    else if (what < 75) {
      const [one] = held.splice(randomBelow(held.length), 1);
      if (one === undefined) continue;
      const outcome = ['accept', 'accept', 'accept', 'release', 'release', 'reject', 'renew'][randomBelow(7)];
      const settlements = [{ offset: one.offset, outcome, delayMs: randomBelow(3) === 0 ? 500 : undefined }];
      const isHeld = run.ask('settle', { consumer: one.consumer, settlements }).length === 0;
      if (isHeld && outcome === 'accept') expect(open.delete(one.offset)).toBe(true);
    } else if (what < 76) {
      run.ask('release', { consumer });
      held = held.filter((one) => one.consumer !== consumer);
    } else if (what < 82) run.advanceTime(randomBelow(6000));
    else if (what < 89)
      for (const { offset } of run.dying.shift()?.messages ?? [])
        run.ask('bury', { offset, letter: { ...SOURCE, record: { offset } } });
    else if (what < 99) {
      const publication = run.publications.shift();
      if (publication === undefined) continue;
      if (randomBelow(5) === 0) run.step(publication.refused(new RobustError('TIMEOUT', 'away'), run.now));
      else {
        run.step(publication.published(run.now));
        expect(open.delete(publication.messages[0].record.offset)).toBe(true);
        letters++;
      }
    } else {
      const replayed = run.replayed();
      expect(stored(replayed)).toEqual(stored(run.state));
      Object.assign(run, { state: replayed, publications: [] });
    }
  }
  expect(letters).toBeGreaterThan(20);
  while (run.ask('describe').positions[0].floor <= messages.at(-1).offset)
    expect(run.take('c', 9, messages)).toEqual([]);
  expect(run.ask('delete', { topicId: undefined })).toBe('done');
  expect([run.log.size, run.state.queues.size]).toEqual([0, 0]);
});

test('a stuck message blocks no others, and a consumer that holds its maximum gets no more', () => {
  const messages = Array.from({ length: 3 * WINDOW_SIZE }, (_, offset) => ({ offset }));
  const run = startedDriver();
  run.take('stuck', 1, messages);
  const accept = ({ offset }) => ({ offset, outcome: 'accept' });
  for (let i = 0; i < 10; i++)
    run.ask('settle', { consumer: 'c', settlements: run.take('c', 300, messages).map(accept) });
  expect(run.ask('describe').positions).toMatchObject([{ floor: 0, next: 3001, taken: 1 }]);
  while (run.take('c', 300, messages).length > 0);
  expect(run.ask('describe').positions).toMatchObject([{ taken: 1 + WINDOW_SIZE }]);
  expect(run.ask('look', { sources: [SOURCE], consumer: 'c' }).windows[0].wanted).toBe(null);
  expect(run.take('other', 5, messages)).toHaveLength(5);
});

/** Takes from an endless log, as a new consumer. */
function takeMore(run, max, keyOf = () => undefined) {
  const from = run.ask('look', { sources: [SOURCE] }).windows[0].wanted;
  if (from === null) return [];
  const messages = Array.from({ length: max }, (_, at) => ({ offset: from + at, key: keyOf(from + at) }));
  const stretch = { from, to: from + max, messages };
  return run.ask('take', { consumer: `c${from}`, max, maxDeliveries: 9, stretch }).taken;
}

test('200,000 waiting messages hold back no others after a replay, and can all time out at once', () => {
  const run = startedDriver();
  for (let at = 0; at < 100; at++) expect(takeMore(run, 2000)).toHaveLength(2000);
  run.state = run.replayed();
  expect(takeMore(run, 1)).toEqual([{ offset: 200_000, deliveries: 1 }]);
  run.advanceTime(30_000);
  expect(run.ask('describe').positions).toMatchObject([{ taken: 0, available: 200_001 }]);
  expect(takeMore(run, 1)).toEqual([{ offset: 0, deliveries: 2 }]);
  run.ask('reset', { offset: 5 });
  expect(stored(run.replayed())).toEqual([[5, []]]);
});

test('20,000 messages behind a waiting one keep their order, and hold back no other key', () => {
  const run = startedDriver();
  const take = (max) => takeMore(run, max, (offset) => Number(offset >= 20_000)).map(({ offset }) => offset);
  expect(Array.from({ length: 11 }, () => take(2000)).flat()).toEqual([0, 20_000]);
  run.log = new Map([...run.log].reverse());
  run.state = run.replayed();
  for (let offset = 0; offset < 200; offset++) {
    run.ask('settle', { consumer: `c${offset}`, settlements: [{ offset, outcome: 'accept' }] });
    expect(take(100)).toEqual([offset + 1]);
  }
});

test("a node's queues share one budget, which a discarded shard leaves", () => {
  const budget = new EntryBudget(8000);
  const [first, second] = [startedDriver(budget), startedDriver(budget)];
  const fill = (run) => Array.from({ length: 12 }, () => takeMore(run, 700)).flat().length;
  expect([fill(first), fill(second)]).toEqual([WINDOW_SIZE + 4000, WINDOW_SIZE + 2000]);
  first.machine.owed(first.state);
  expect(fill(second)).toBe(2000);
});

test('a message released by a consumer group is counted across a restart, dead-lettered once, then forgotten', () => {
  const run = new MachineDriver();
  const count = () => run.ask('count', { offset: 70, reason: 'released', maxDeliveries: 2 }, 'group:g');
  expect(count()).toBe(false);
  run.state = run.replayed();
  expect(count()).toBe(true);
  run.advanceTime(1);
  expect(run.dying).toMatchObject([{ queue: 'group:g', messages: [{ offset: 70, deliveries: 2 }] }]);
  run.ask('bury', { offset: 70, letter: { ...SOURCE, record: {} } }, 'group:g');
  run.step(run.publications[0].published(run.now));
  expect(count()).toBe(true);
  run.advanceTime(86_400_000);
  expect([run.dying.length, run.log.size, run.state.queues.size]).toEqual([1, 0, 0]);
});

test('a rejection is refused while the window is full, and accepted once a dead letter is written', () => {
  const run = new MachineDriver();
  const reject = (offset) => run.ask('count', { offset, reason: 'rejected', maxDeliveries: 2 }, 'group:g');
  for (let offset = 0; offset < WINDOW_SIZE; offset++) reject(offset);
  expect(reject(WINDOW_SIZE)).toBe('full');
  run.ask('bury', { offset: 0, letter: undefined }, 'group:g');
  expect(reject(WINDOW_SIZE)).toBe(true);
});

test('duplicate or late dispatcher updates neither revive finished messages nor leave state behind', () => {
  const run = startedDriver();
  const late = {
    from: 0,
    next: 10,
    changes: [
      [2, 0],
      [5, 1],
      [7, 0],
    ],
  };
  expect(run.ask('advance', late)).toBe(2);
  // the next dispatcher started before that update was stored, and has finished offset 2 itself
  run.ask('advance', {
    from: 0,
    next: 6,
    changes: [
      [3, 0],
      [5, 2],
    ],
  });
  const forward = { messages: [{ offset: 7, letters: [{ ...SOURCE, record: {} }] }] };
  run.ask('forward', forward);
  expect(run.ask('forward', forward)).toEqual([]);
  run.step(run.publications[0].published(run.now));
  run.ask('advance', late);
  expect(run.ask('forward', forward)).toEqual([7]);
  expect(run.publications).toHaveLength(1);
  expect(run.ask('resume')).toEqual({ floor: 5, next: 10, unfinished: [[5, 1]] });
  expect(stored(run.replayed())).toEqual(stored(run.state));
});

test('the final position of a dispatcher is passed only to the next one, and only if that has not started yet', () => {
  const run = startedDriver();
  expect(run.ask('takeTurn')).toEqual({ number: 1 });
  run.ask('endTurn', { turn: { number: 1, untouched: [7] } });
  run.state = run.replayed();
  expect(run.ask('takeTurn')).toEqual({ number: 2, untouched: [7] });
  expect(run.ask('takeTurn')).toEqual({ number: 3 });
  run.ask('endTurn', { turn: { number: 2, untouched: [9] } });
  expect(run.ask('takeTurn')).toEqual({ number: 4 });
});

test('deleting a topic removes all of its state and none of other topics', () => {
  const run = new MachineDriver();
  const use = (topicId) => {
    for (let at = 0; at < 150; at++) {
      run.ask('begin', { topicId, starts: [0] }, `amqp:${at}`);
      run.ask('advance', { topicId, from: 0, next: 10, changes: [[2, 1]] }, `amqp:${at}`);
      run.ask('handle', { topicId, offset: 1024 * at, logStart: 0 });
    }
  };
  use('kept');
  const before = new Map(run.log);
  use('gone');
  run.ask('count', { topicId: 'gone', offset: 1, reason: 'released', maxDeliveries: 2 }, 'group:g');
  expect(run.ask('topics').sort()).toEqual(['gone', 'kept']);
  while (run.ask('forget', { topicId: 'gone' }) === 'more');
  expect([run.log, run.ask('topics')]).toEqual([before, ['kept']]);
});

test('a late request to bury a message leaves its later retry alone', () => {
  const run = startedDriver();
  const reject = () => {
    run.ask('settle', { consumer: 'c', settlements: [{ offset: 0, outcome: 'reject' }] });
    run.advanceTime(1);
    return run.dying.splice(0).at(-1).messages[0].letter;
  };
  const failAgain = (letterOffset) => {
    const letter = { topicId: 'dead', shard: 0, offset: letterOffset };
    expect(run.ask('retry', { offset: 0, letter, logStart: 0 })).toBe('done');
    const retried = { found: [{ offset: 0, letter }], gone: [], skipped: [] };
    run.ask('take', { consumer: 'c', max: 1, maxDeliveries: 3, stretch: { from: 0, to: 0, messages: [] }, retried });
    return reject();
  };
  const drop = (readFrom) => run.ask('bury', { offset: 0, readFrom, letter: undefined });
  run.take('c', 1, [{ offset: 0 }]);
  const original = reject();
  expect(drop(original)).toBe(true);
  const first = failAgain(0);
  expect([drop(original), drop(first)]).toEqual([false, true]);
  const second = failAgain(1);
  expect([drop(first), drop(second)]).toEqual([false, true]);
});

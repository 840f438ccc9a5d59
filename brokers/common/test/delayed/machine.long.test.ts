import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { cronTimes } from '../../src/delayed/cron.ts';
import { delayedMachine as machine } from '../../src/delayed/delayed-machine.ts';
import { encodeMessage, MESSAGE_KEY_PREFIX } from '../../src/delayed/delayed-records.ts';
import { compareDue, DueHeap } from '../../src/delayed/due-heap.ts';

const START = Date.parse('2031-01-01T00:00Z');
const DAY = 86_400_000;
const YEAR = 365 * DAY;
const RECORD = { key: null, value: null };

/** Runs the state machine over an in-memory log and acts as its host. `now` is the only clock. */
class Shard {
  log = [];
  now = START;
  delivered = [];
  /** Publications whose outcome is not decided yet. */
  open = [];
  #end = 0;
  #messages = new Map();

  constructor() {
    this.restart();
  }

  add(dueAt, cron) {
    const offset = this.#end;
    const key = `${MESSAGE_KEY_PREFIX}${offset}`;
    this.#messages.set(offset, { key, dueAt, cron });
    this.#append({ key, value: encodeMessage({ dueAt, address: { topic: 't', cron }, record: RECORD }) });
    this.run({ type: 'arrived', arrivals: [{ dueAt, offset, repeats: cron !== undefined }] });
    return offset;
  }

  cancel(offset) {
    return this.run({ type: 'cancel', offset, key: `${MESSAGE_KEY_PREFIX}${offset}` })[0].answer;
  }

  list(page) {
    return this.run({ type: 'list', onlyRepeating: false, ...page })[0].answer;
  }

  run(command) {
    return this.#applyStep(machine.handle(this.state, command, this.now));
  }

  tick() {
    for (const { due = [] } of this.#applyStep(machine.tick(this.state, this.now)))
      for (const { offset, dueAt } of due) {
        const { key, cron } = this.#messages.get(offset);
        const nextAfter = cron && cronTimes(cron);
        const shard = { offset, topic: { id: 't' } };
        this.run({ type: 'deliver', shard, parcels: [{ offset, key, dueAt, nextAfter, record: RECORD }] });
      }
  }

  decide(isRefused = () => false) {
    for (const { messages, published, refused } of this.open.splice(0))
      if (isRefused()) this.#applyStep(refused(new Error('no room'), this.now));
      else {
        this.#applyStep(published(this.now));
        this.delivered.push({ offset: messages[0].shard.offset, at: messages[0].record.timestamp });
      }
  }

  /** Keeps the newest record of each key. Tombstones are kept only if `keepsDeletions` is set. */
  compact(keepsDeletions) {
    const newest = new Map(this.log.map((record) => [record.key, record]));
    this.log = this.log.filter((one) => newest.get(one.key) === one && (keepsDeletions || one.value !== null));
  }

  restart() {
    this.open = [];
    this.state = machine.create();
    for (const record of this.log) machine.apply(this.state, record);
    machine.loaded(this.state, this.now, { shard: 0, end: this.#end });
  }

  #applyStep({ records, out, publish }) {
    for (const record of records) {
      machine.apply(this.state, record);
      this.#append(record);
    }
    if (publish !== undefined) this.open.push(publish);
    return out;
  }

  #append(record) {
    this.log.push({ ...record, offset: this.#end++ });
  }
}

test.each([1, 2, 3])('over a year each message is delivered once and on time, unless cancelled; seed %i', (seed) => {
  const random = new SeededRandom(seed);
  const chance = (share) => random.next() < share;
  const shard = new Shard();
  const wanted = new Map();
  const add = () => {
    const dueAt = shard.now + Math.ceil(random.next() * (START + YEAR - shard.now));
    wanted.set(shard.add(dueAt), dueAt);
  };
  for (let i = 0; i < 3000; i++) add();
  const daily = shard.add(START + DAY / 2, '0 12 * * *');
  const refusedAt = new Set();
  const seen = { restarts: 0, cancelled: 0, busy: 0 };
  while (machine.due(shard.state) <= START + YEAR) {
    shard.now = Math.max(shard.now, machine.due(shard.state));
    shard.tick();
    if (chance(0.1)) add();
    if (chance(0.1)) {
      const offset = chance(0.3)
        ? shard.open[0]?.messages[0].shard.offset
        : [...wanted.keys()][Math.floor(random.next() * wanted.size)];
      const answer = wanted.has(offset) && shard.cancel(offset);
      if (answer === 'cancelled') wanted.delete(offset);
      if (answer in seen) seen[answer]++;
    }
    if (chance(0.005)) shard.compact(chance(0.5));
    if (chance(0.01)) {
      seen.restarts++;
      shard.restart();
    }
    shard.decide(() => chance(0.02) && refusedAt.add(shard.now));
  }
  const once = shard.delivered.filter(({ offset }) => offset !== daily);
  expect(once.map(({ offset }) => offset).sort()).toEqual([...wanted.keys()].sort());
  for (const { offset, at } of once) {
    const dueAt = wanted.get(offset);
    if (refusedAt.has(dueAt)) expect(at - dueAt).toSatisfy((late) => late >= 0 && late < 2000);
    else expect(at).toBe(dueAt);
  }
  const noons = shard.delivered
    .filter(({ offset }) => offset === daily)
    .map(({ at }) => Math.floor((at - START) / 2000));
  expect(noons).toEqual(Array.from({ length: 365 }, (_, day) => (day * DAY + DAY / 2) / 2000));
  expect(Math.min(...Object.values(seen), refusedAt.size)).toBeGreaterThan(10);

  expect(shard.cancel(daily)).toBe('cancelled');
  shard.compact(false);
  expect(shard.log).toEqual([]);
});

test('a message that is cancelled while it is read is not published', () => {
  const shard = new Shard();
  const offset = shard.add(START);
  machine.tick(shard.state, START);
  expect(shard.cancel(offset)).toBe('cancelled');
  shard.run({ type: 'deliver', parcels: [{ offset, key: `${MESSAGE_KEY_PREFIX}0`, dueAt: START, record: RECORD }] });
  expect([shard.open, shard.state.size]).toEqual([[], 0]);
});

test('paginated listing returns each message once, ordered by due time and then by arrival', () => {
  const random = new SeededRandom(4);
  const shard = new Shard();
  const all = Array.from({ length: 500 }, (_, index) => {
    const dueAt = START + Math.floor(random.next() * 50);
    return { dueAt, offset: shard.add(dueAt, index % 50 === 0 ? '@daily' : undefined) };
  }).sort(compareDue);
  machine.tick(shard.state, START + 5);
  const listed = [];
  for (
    let page = shard.list({ limit: 37 });
    page.length > 0;
    page = shard.list({ limit: 37, after: { ...page.at(-1), shard: 0 } })
  )
    listed.push(...page);
  expect(listed).toEqual(all);
  expect(shard.list({ limit: 37, onlyRepeating: true })).toEqual(all.filter(({ offset }) => offset % 50 === 0));
});

test('the heap returns the same order as a sorted list, across its pages', () => {
  const random = new SeededRandom(5);
  const heap = new DueHeap();
  const all = Array.from({ length: 5000 }, (_, offset) => ({ dueAt: Math.floor(random.next() * 1000), offset }));
  for (const { dueAt, offset } of all.slice(0, 3000)) heap.restore(dueAt, offset);
  heap.order(2500);
  for (const { dueAt, offset } of all.slice(2500)) heap.push(dueAt, offset);
  const kept = all.filter(({ offset }) => random.next() < 0.7 || heap.remove(offset)?.offset !== offset);
  expect(kept.length).toBeLessThan(4000);
  expect(Array.from({ length: heap.size }, () => heap.take(1000))).toEqual(kept.sort(compareDue));
});

test('parked messages are counted, listed and cancelled, and return in order', () => {
  const shard = new Shard();
  const offsets = [shard.add(START - 3), shard.add(START - 2, '* * * * *'), shard.add(START - 1), shard.add(START)];
  const offsetsOf = (entries) => entries.map(({ offset }) => offset);
  const unpark = () => offsetsOf(shard.run({ type: 'unpark', backlog: 0 })[0].answer);
  machine.tick(shard.state, START);
  shard.run({ type: 'park', backlog: 0, offsets });
  expect([shard.state.taken.size, shard.state.size]).toEqual([0, 4]);
  expect(offsetsOf(shard.list({ limit: 10 }))).toEqual(offsets);
  expect(shard.cancel(offsets.pop())).toBe('cancelled');
  expect([unpark(), unpark(), shard.state.parked.size]).toEqual([offsets, [], 0]);
});

test('a message that was refused for a day is delivered within 30 s after its target has recovered', () => {
  const shard = new Shard();
  shard.add(START);
  shard.now += DAY;
  shard.tick();
  shard.decide(() => true);
  shard.now += 20_000;
  shard.tick();
  shard.decide();
  expect(shard.delivered).toHaveLength(1);
});

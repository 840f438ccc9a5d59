import { readHeader, StorageError, silentLogger, systemClock } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { afterEach, expect, it, vi } from 'vitest';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { withNotes } from '../../src/state/target-notes.ts';
import { TransactionalPublisher } from '../../src/state/transactional-publisher.ts';
import { visibleKeys } from './visible-keys.ts';

let node = null;
afterEach(() => node.close());

/** The records that an owner writes to the log, as the next owner reads them. */
class Log {
  #state = withNotes({ create: () => undefined, apply: () => {} });
  #read = this.#state.create();

  append = async (records) => {
    for (const record of records) this.#state.apply(this.#read, record);
  };

  get notes() {
    return [...this.#read.notes.values()];
  }
}

/** Creates the publisher of a shard owner. `decided` collects the ids of the messages whose state is in the log. */
function createOwner(log, decided, clock = systemClock) {
  const failures = [];
  const refused = [];
  const warnings = [];
  const across = new TransactionalPublisher(
    {
      storage: node.storage,
      clock,
      logger: { ...silentLogger, warn: (_, text) => warnings.push(text) },
      store: log.append,
      decide: async (publications, records) => {
        await log.append(records);
        decided.push(...publications.map(({ id }) => id));
      },
      refuse: ({ id }) => refused.push(id),
      failed: (error) => failures.push(error.code),
    },
    log.notes,
  );
  return { across, failures, refused, warnings };
}

/** Wraps the shard so that the methods in `names` wait for `gate`. */
const gated = (shard, gate, ...names) =>
  new Proxy(shard, {
    get: (target, name) =>
      names.includes(name) ? (...args) => gate.then(() => target[name](...args)) : Reflect.get(target, name, target),
  });

const turn = () => new Promise((resolve) => setImmediate(resolve));

const message = (id, shard) => ({
  id,
  messages: [{ shard, record: { timestamp: 1, key: Buffer.from(id), value: null } }],
});

it('after a takeover, in-flight messages of the old owner reach no shard, and it is fenced', async () => {
  node = await openNode();
  const shard = node.storage.shard(await node.storage.createTopic('users'), 0);
  const log = new Log();
  const decided = [];

  // the old owner pauses with messages in flight, and resumes after the new owner has started
  const { promise: asleep, resolve: wake } = Promise.withResolvers();
  const old = createOwner(log, decided);
  old.across.add(message('first', shard));
  await old.across.settle();
  old.across.add(message('late', gated(shard, asleep, 'append')));
  while (log.notes.length === 0) await turn();

  const next = createOwner(log, decided);
  next.across.add(message('second', shard));
  await next.across.settle();
  wake();
  while (old.failures.length === 0) await turn();

  expect(old.failures).toEqual(['PRODUCER_FENCED']);
  expect(decided).toEqual(['first', 'second']);
  expect(await visibleKeys([shard])).toEqual([decided]);
});

it('an unresponsive shard delays the others only once, and is written again after it recovers', async () => {
  node = await openNode({ defaults: { shards: 2 } });
  const [good, bad] = node.storage.shards(await node.storage.createTopic('users'));
  const { promise: works, resolve: repair } = Promise.withResolvers();
  const unresponsive = gated(bad, works, 'append', 'endTransaction');
  const clock = new VirtualClock();
  const decided = [];
  const { across, refused } = createOwner(new Log(), decided, clock);
  /**
   * Publishes `first` to the unresponsive shard and `second` to the healthy one.
   * @returns how long `second` took, in ms
   */
  const publish = async (first, second) => {
    const since = clock.monotonic();
    across.add(message(first, unresponsive));
    across.add(message(second, good));
    for (; !decided.includes(second); await turn()) await clock.advance(10);
    return clock.monotonic() - since;
  };

  expect(await publish('a', 'b')).toBeGreaterThanOrEqual(10_000);
  expect(await publish('c', 'd')).toBeLessThan(5000);
  expect({ refused, decided }).toEqual({ refused: ['a', 'c'], decided: ['b', 'd'] });

  repair();
  while (!decided.includes('e')) {
    across.add(message('e', unresponsive));
    await clock.advance(1);
    await across.settle();
  }
  expect(await visibleKeys([good, bad])).toEqual([['b', 'd'], ['e']]);
});

it('the log tracks at most 100 shards, and none after all transactions have ended before a stop', async () => {
  node = await openNode({ defaults: { shards: 120 } });
  const shards = node.storage.shards(await node.storage.createTopic('users'));
  const log = new Log();
  const decided = [];
  const { across } = createOwner(log, decided);
  for (const round of ['a', 'b']) {
    const before = decided.length;
    for (const shard of shards) across.add(message(round, shard));
    while (decided.length < before + shards.length) await turn();
    expect(log.notes.length).toBeLessThanOrEqual(100);
  }
  await across.settle();
  expect(log.notes).toEqual([]);
  expect(await visibleKeys(shards)).toEqual(shards.map(() => ['a', 'b']));
});

it('a new owner drops the note of a deleted topic without a warning', async () => {
  node = await openNode();
  const shard = node.storage.shard(await node.storage.createTopic('users'), 0);
  const log = new Log();
  const old = createOwner(log, []);
  old.across.add(message('first', shard));
  while ((await visibleKeys([shard]))[0].length === 0) await turn();
  old.across.end();
  await node.storage.deleteTopic('users');
  expect(log.notes).toHaveLength(1);

  const clock = new VirtualClock();
  const { warnings } = createOwner(log, [], clock);
  for (; log.notes.length > 0; await turn()) await clock.advance(100);
  expect(warnings).toEqual([]);
});

it('a new owner keeps the note of a topic that its node does not list yet, and then ends the transaction', async () => {
  node = await openNode();
  const shard = node.storage.shard(await node.storage.createTopic('users'), 0);
  const log = new Log();
  const decided = [];
  createOwner(log, decided).across.add(message('first', gated(shard, new Promise(() => {}), 'endTransaction')));
  while (decided.length === 0) await turn();

  const clock = new VirtualClock();
  const lagging = vi.spyOn(node.storage, 'topicById').mockReturnValue(undefined);
  const { warnings } = createOwner(log, decided, clock);
  for (let i = 0; i < 300; i++, await turn()) await clock.advance(100);
  expect(warnings).toEqual([expect.stringContaining('readers of the shard are blocked')]);
  expect(log.notes).toHaveLength(1);
  lagging.mockRestore();
  for (; log.notes.length > 0; await turn()) await clock.advance(100);
  expect(await visibleKeys([shard])).toEqual([['first']]);
});

it('a limited topic gets as many publications as fit, and the rest are refused together', async () => {
  node = await openNode();
  const topic = await node.storage.createTopic('t', { overrides: { annotations: { 'robust.guarded': 'true' } } });
  let capacity = 7;
  let tries = 0;
  node.storage.guardAppends(topic, {
    async admit(_, [batch], append) {
      tries++;
      if (readHeader(batch).recordCount > capacity) throw new StorageError('QUEUE_FULL', 'no room');
      capacity -= readHeader(batch).recordCount;
      return await append();
    },
  });
  const decided = [];
  const { across, refused } = createOwner(new Log(), decided);
  const ids = Array.from({ length: 500 }, (_, at) => `${at}`);
  for (const id of ids) across.add(message(id, node.storage.shard(topic, 0)));
  await across.settle();
  expect([decided, refused]).toEqual([ids.slice(0, 7), ids.slice(7)]);
  expect(tries).toBeLessThan(30);
});

import { FirstKeys } from '@robustmq/broker-common/internal/runtime';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { disconnectedEvent } from '../src/events/event.ts';
import { presenceMachine } from '../src/events/presence-machine.ts';

const DAY_MS = 86_400_000;
const to = { answered: () => {}, failed: () => {} };

function openShard() {
  const machine = presenceMachine({ inferred: to, loaded: () => undefined });
  const state = machine.create();
  const log = [];
  const store = ({ records }) => {
    for (const record of records) {
      machine.apply(state, record);
      log.push(record.value === null ? { event: 'deleted', clientid: record.key } : JSON.parse(record.value));
    }
  };
  return {
    log,
    report: (...events) => store(machine.handle(state, { type: 'report', events, repeated: [], to }, 0)),
    living: (...names) =>
      store(machine.handle(state, { type: 'living', gateways: new Set(names), silent: new Set(), to }, 0)),
    runUntil(now) {
      while (machine.due(state) <= now) store(machine.tick(state, now));
    },
  };
}

const connected = (connection, clientid = 'c') => ({ event: 'connected', clientid, connection, ts: 0 });
const ended = (connection, clientid = 'c') => disconnectedEvent(connected(connection, clientid), 'normal', 0);

test("a client's records alternate and end in its real state, however the reports of three nodes interleave", async () => {
  const nodes = fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 1, maxLength: 8 });
  const turns = fc.array(
    fc.record({ node: fc.nat(2), count: fc.integer({ min: 1, max: 3 }), isRetried: fc.boolean() }),
  );
  await fc.assert(
    fc.property(nodes, fc.boolean(), turns, (visited, staysConnected, order) => {
      const ids = visited.map((node, at) => `${node}-a.${at}`);
      const events = ids.flatMap((id) => [connected(id), ended(id)]).slice(0, staysConnected ? -1 : undefined);
      const queues = [1, 2, 3].map((node) => events.filter(({ connection }) => connection.startsWith(`${node}`)));
      const shard = openShard();
      for (const { node, count, isRetried } of order) {
        const batch = queues[node].splice(0, count);
        shard.report(...batch);
        if (isRetried) shard.report(...batch);
      }
      for (const rest of queues) shard.report(...rest);
      for (const [at, { event }] of shard.log.entries()) expect(event).toBe(at % 2 ? 'disconnected' : 'connected');
      expect(shard.log.at(-1)).toMatchObject(staysConnected ? connected(ids.at(-1)) : { event: 'disconnected' });
    }),
    { numRuns: 500 },
  );
});

test('the clients of a dead broker are disconnected, and connected again if it reports them', () => {
  const shard = openShard();
  shard.report(connected('1-a.1', 'alive'), connected('2-b.1', 'lost'));
  shard.living('1-a', '2-restarted');
  shard.runUntil(0);
  shard.report(connected('1-a.1', 'alive'), connected('2-b.1', 'lost'));
  expect(shard.log.slice(2)).toMatchObject([{ clientid: 'lost', reason: 'node_down' }, connected('2-b.1', 'lost')]);
});

test('the record of a disconnected client is deleted after seven days, or when its shard has too many', () => {
  const shard = openShard();
  shard.report(connected('1-a.0', 'stays'));
  for (let at = 1; at <= 65_537; at++) shard.report(connected(`1-a.${at}`, `c${at}`), ended(`1-a.${at}`, `c${at}`));
  const deleted = () => shard.log.filter(({ event }) => event === 'deleted');
  shard.runUntil(7 * DAY_MS - 1);
  expect(deleted()).toEqual([{ event: 'deleted', clientid: 'c1' }]);
  shard.runUntil(7 * DAY_MS);
  expect(deleted()).toHaveLength(65_537);
});

test('FirstKeys selects the same page as sorting all keys', async () => {
  const key = fc.string({ maxLength: 2 });
  await fc.assert(
    fc.property(fc.array(key, { size: 'medium' }), fc.integer({ min: 1, max: 5 }), key, (keys, limit, after) => {
      const first = new FirstKeys(limit, after);
      for (const one of keys) first.set(one, (first.get(one) ?? 0) + 1);
      const page = [...new Set(keys)]
        .filter((one) => one > after)
        .sort()
        .slice(0, limit);
      expect(first.page()).toEqual(page.map((one) => [one, keys.filter((other) => other === one).length]));
    }),
  );
});

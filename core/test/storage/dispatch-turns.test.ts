import { expect, it } from 'vitest';
import { DispatchTurns } from '../../src/shard/write/dispatch-turns.ts';

const iteration = () => new Promise((resolve) => setImmediate(resolve));

function setUp(count) {
  const clock = { now: 0, monotonic: () => clock.now };
  const turns = new DispatchTurns(clock);
  const shards = Array.from({ length: count }, () => ({
    isDue: false,
    isDeferred: false,
    dispatches: 0,
    dispatchWaiting() {
      this.dispatches++;
    },
  }));
  const appendTo = async (some, bytes = 300) => {
    for (const shard of some) turns.add(shard, bytes);
    await Promise.resolve();
  };
  const dispatches = () => [...new Set(shards.map((shard) => shard.dispatches))];
  return { clock, turns, shards, appendTo, dispatches };
}

it.each([
  ['few shards', 63, 300],
  ['many shards with large batches', 200, 16_384],
])('appends to %s are dispatched once, at the end of their turn', async (_, count, bytes) => {
  const { shards, appendTo, dispatches } = setUp(count);
  await appendTo([...shards, ...shards], bytes);
  expect(dispatches()).toEqual([1]);
});

it('small appends to many shards are dispatched as soon as no more arrive, without any time passing', async () => {
  const { shards, appendTo, dispatches } = setUp(200);
  await appendTo(shards);
  expect(dispatches()).toEqual([0]);
  await iteration();
  await iteration();
  expect(dispatches()).toEqual([1]);
});

it('while more keep arriving, they share a dispatch and wait at most 25 ms', async () => {
  const { clock, shards, appendTo, dispatches } = setUp(200);
  const seen = [];
  for (let turn = 0; turn < 6; turn++) {
    await appendTo(shards);
    clock.now += 10;
    await iteration();
    seen.push(...dispatches());
  }
  expect(seen).toEqual([0, 0, 1, 1, 1, 2]);
});

it("another client's append does not wait with them", async () => {
  const { shards, appendTo } = setUp(200);
  await appendTo(shards);
  await appendTo([shards[5]]);
  expect([shards[5].dispatches, shards[6].dispatches]).toEqual([1, 0]);
});

it('an append that is made during a dispatch is dispatched too', async () => {
  const { turns, shards, appendTo, dispatches } = setUp(2);
  const caller = { isDue: false, isDeferred: false, dispatchWaiting: () => turns.add(shards[0], 1) };
  await appendTo([caller, shards[1]]);
  expect(dispatches()).toEqual([1]);
});

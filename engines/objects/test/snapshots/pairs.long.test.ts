/** Loses history twice, and continues with each pair of procedures. Clients must never get a number a second time. */
import { describe, expect, test } from 'vitest';
import { cases, seed } from '../../../../test/support/seeds.ts';
import { nothingSeen, PROCEDURES, World } from './lost-history.ts';

const SEEDS = Array.from({ length: cases(12) }, (_, at) => seed + at);

const NAMES = Object.keys(PROCEDURES);
const pairsWith = (seconds) => NAMES.flatMap((first) => seconds.map((second) => [first, second]));

describe.each(SEEDS)('with seed %i', (from) => {
  test.each(pairsWith(NAMES))(
    '%s, then %s: offsets, epochs and schema ids grow, and no id repeats',
    async (...pair) => {
      const world = await World.open(from);
      for (const name of pair) {
        await world.settle();
        const resume = await PROCEDURES[name](world);
        await world.loseHistory(name);
        const before = structuredClone(world.seen);
        await resume(false);
        const after = await world.work();
        for (const kind of ['offsets', 'epochs', 'schemaIds'])
          expect(Math.min(...after[kind]), `${kind} after ${name}`).toBeGreaterThan(Math.max(...before[kind]));
        expectNoReuse(before, after);
      }
    },
  );

  // the others always start from the newest state
  test.each(pairsWith(['snapshot', 'takeover']))(
    '%s, then %s from a backup that precedes it',
    async (first, second) => {
      const world = await World.open(from);
      await world.settle();
      const steps = [await PROCEDURES[second](world), await PROCEDURES[first](world)];
      await world.loseHistory(first);
      await steps[1](false);
      await world.work();
      await world.settle();
      await world.loseHistory(second);
      const before = structuredClone(world.seen);
      const resumed = steps[0](true);
      // a restore gives the stores to a new cluster, so no copy of the old one can have them back
      if (second === 'takeover' && ['archive', 'snapshot'].includes(first))
        return await expect(resumed).rejects.toMatchObject({ code: 'INSTANCE_CHANGED' });
      await resumed;
      expectNoReuse(before, await world.work());
    },
  );
});

function expectNoReuse(before, after): void {
  const reused = Object.keys(after).map((kind) => [kind, after[kind].filter((one) => before[kind].includes(one))]);
  expect(Object.fromEntries(reused)).toEqual(nothingSeen());
}

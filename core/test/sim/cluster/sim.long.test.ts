import { expect, it } from 'vitest';
import { CLOCK_FAULTS, ClockWorld } from './clock-world.ts';
import { HalfDeadWorld, SCENARIOS } from './half-dead-world.ts';
import { HandoverWorld } from './handover-world.ts';
import { MTU_FAULTS, MtuWorld } from './mtu-world.ts';
import { OperatorWorld } from './operator-world.ts';

it('an operator who never forces a command loses no record', async () => {
  for (let seed = 1; seed <= 3; seed++)
    expect(await new OperatorWorld(seed).run(), `npm run sim -- --only operators --seed ${seed}`).toEqual([]);
});

it.each([1, 2, 3])('faults during handovers in batches lose no record, seed %i', async (seed) => {
  const world = new HandoverWorld(seed);
  expect(await world.run(), `npm run sim -- --only handovers --seed ${seed}`).toEqual([]);
  expect(world.trace.join()).toMatch(/has handed over [1-9]/);
});

it.each(Object.keys(SCENARIOS).map((name, seed) => [name, seed]))(
  'nothing is lost and the cluster stays available when %s',
  async (_name, seed) => {
    expect(await new HalfDeadWorld(seed).run(), `npm run sim -- --only half-dead --seed ${seed}`).toEqual([]);
  },
);

it.each(MTU_FAULTS.map(({ name }, seed) => [name, seed]))(
  'writes resume within 10 s when large messages are lost: %s',
  async (_name, seed) => {
    expect(await new MtuWorld(seed).run(), `npm run sim -- --only mtu --seed ${seed}`).toEqual([]);
  },
);

it.each(CLOCK_FAULTS.map(({ name, days }, seed) => [days, name, seed]))(
  'retention deletes only expired records with a clock that is off by %i days on %s',
  async (_days, _name, seed) => {
    expect(await new ClockWorld(seed).run(), `npm run sim -- --only clocks --seed ${seed}`).toEqual([]);
  },
);

it('the same seed gives the same run', async () => {
  const [one, two] = [new OperatorWorld(7), new OperatorWorld(7)];
  await one.run();
  await two.run();
  expect(one.trace).toEqual(two.trace);
});

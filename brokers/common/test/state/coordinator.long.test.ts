import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, describe, expect, it } from 'vitest';
import { counters, dump } from './counters.ts';
import { closeWorlds, World } from './world.ts';

afterEach(closeWorlds);

/** Generates random commands on a few counters, some with large records. */
function script(random, length) {
  return Array.from({ length }, () => {
    const id = `c${Math.floor(random.next() * 5)}`;
    const dice = random.next();
    if (dice < 0.15) return { id, remove: true };
    return { id, add: dice < 0.3 ? 0 : 1 + Math.floor(random.next() * 9), pad: dice > 0.9 ? 20_000 : 0 };
  });
}

/** Returns the initial state and the state after each command. */
function statesOf(commands) {
  const state = counters.create();
  return [
    {},
    ...commands.map((command) => {
      for (const record of counters.handle(state, command, 0).records) counters.apply(state, record);
      return dump(state);
    }),
  ];
}

describe('A crash', () => {
  it('at any step loses no acknowledged change and applies none partially', async () => {
    const commands = script(new SeededRandom(1), 40);
    const states = statesOf(commands).map((state) => JSON.stringify(state));
    let crashes = 0;
    for (const applied of [false, true])
      for (let step = 1, crashed = true; crashed; step++) {
        const world = new World();
        const host = await world.host({ crashAt: { step, applied } });
        for (const [index, command] of commands.entries()) {
          await host.run(command);
          if (index % 7 === 0) await host.until(() => host.answers.length > index);
        }
        await host.until(() => host.answers.length === commands.length);
        crashed = host.steps.crashed;
        if (crashed) crashes++;
        const state = await (await world.host()).state();
        const possible = states.slice(host.answers.length);
        expect(possible, `crash at step ${step}, applied: ${applied}`).toContain(JSON.stringify(state));
      }
    expect(crashes).toBeGreaterThan(20);
  });

  it('at any step of a load leaves the full state for the next load', async () => {
    const world = new World();
    const commands = script(new SeededRandom(2), 60);
    // Each restart creates a new segment, so the load has several to read.
    for (let from = 0; from < commands.length; from += 20) {
      const host = await world.host();
      for (const command of commands.slice(from, from + 20)) await host.run(command);
      await host.close();
    }
    const expected = statesOf(commands).at(-1);
    let crashes = 0;
    for (const applied of [false, true])
      for (let step = 1, crashed = true; crashed; step++) {
        const host = await world.host({ crashAt: { step, applied } });
        const state = await host.state();
        crashed = host.steps.crashed;
        if (crashed) crashes++;
        else expect(state).toEqual(expected);
      }
    expect(crashes).toBeGreaterThan(5);
    expect(await (await world.host()).state()).toEqual(expected);
  });
});

it('replaying the log reproduces the in-memory state after any commands', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const random = new SeededRandom(seed);
    const world = new World();
    let before = {};
    for (let start = 0; start < 4; start++) {
      const host = await world.host();
      expect(await host.state(), `seed ${seed}, start ${start}`).toEqual(before);
      for (const command of script(random, 50)) {
        await host.run(command);
        if (random.next() < 0.1) await host.until(() => random.next() < 0.5);
      }
      before = await host.state();
      await host.close();
    }
  }
});

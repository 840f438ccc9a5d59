import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, describe, expect, it } from 'vitest';
import { isFullRun } from '../../../../test/support/seeds.ts';
import { fastClock, Outage } from './outage.ts';
import { publishing } from './publishing.ts';
import { visibleKeys } from './visible-keys.ts';
import { closeWorlds, World } from './world.ts';

/** The test crashes at every STRIDE-th step. */
const STRIDE = isFullRun ? 1 : 2;
const SEEDS = Number(process.env.CHAOS_SEEDS ?? 4);
const FIRST_SEED = Number(process.env.CHAOS_SEED ?? 1);

afterEach(closeWorlds);

/** Starts a node with a three-shard user topic. */
async function startHost(world, options) {
  const host = await world.host({ machine: publishing, defaults: { shards: 3 }, ...options });
  const { storage } = host.node;
  const topic = await storage.ensureTopic('users').catch(() => undefined);
  return { host, to: topic && storage.shards(topic) };
}

/**
 * Asserts that each message is either stored once in all its target shards together with its state, or not stored at
 * all.
 */
async function expectAtomic(host, shards, commands, where) {
  const { all = '0', ...state } = await host.state();
  const stored = commands.filter(({ id }) => id in state);
  expect(Object.values(state), where).toEqual(stored.map(() => '1'));
  expect(Number(all), where).toBe(stored.length);
  const expected = shards.map(({ index }) =>
    stored.filter(({ indexes }) => indexes.includes(index)).map(({ id }) => id),
  );
  expect(await visibleKeys(shards), where).toEqual(expected);
  return stored.map(({ id }) => id);
}

/** Generates messages that each target one or more shards. */
function script(random, length, from = 0) {
  return Array.from({ length }, (_, i) => {
    const indexes = [0, 1, 2].filter(() => random.next() < 0.5);
    return { id: `m${from + i}`, indexes: indexes.length === 0 ? [0] : indexes };
  });
}

/** Makes the shard appear to be on another engine instance, so that it gets separate transactions. */
function onInstance(shard, engine) {
  const topic = { ...shard.topic, settings: { ...shard.topic.settings, engine } };
  return new Proxy(shard, {
    get: (_, name) => (name === 'topic' ? topic : (shard[name]?.bind?.(shard) ?? shard[name])),
  });
}

describe.each([1, 2])('A message and its state change, with %i engine instances,', (instances) => {
  const run = (host, to, { id, indexes }) =>
    host.run({ id, to: indexes.map((index) => onInstance(to[index], `store${index % instances}`)) });

  it('are both stored before the response, and concurrent messages share a transaction', async () => {
    const { host, to } = await startHost(new World());
    const commands = script(new SeededRandom(1), 30);
    for (const command of commands) await run(host, to, command);
    await host.until(() => host.answers.length === commands.length);
    expect(await expectAtomic(host, to, commands)).toHaveLength(commands.length);
    expect((await to[0].offsets()).committed).toBeLessThan(commands.length);
  });

  it('are stored atomically across a crash at any step, and the next process continues', async () => {
    let crashes = 0;
    for (const applied of [false, true])
      for (let step = 1, crashed = true; crashed; step += STRIDE) {
        const random = new SeededRandom(step);
        const world = new World();
        const where = `crash at step ${step}, applied: ${applied}`;
        const first = await startHost(world, { crashAt: { step, applied } });
        const commands = script(random, 6);
        for (const [index, command] of commands.entries()) {
          if (first.to === undefined) break;
          await run(first.host, first.to, command);
          if (index % 3 === 0) await first.host.until(() => first.host.answers.length > index);
        }
        await first.host.until(() => first.host.answers.length === commands.length);
        crashed = first.host.steps.crashed;
        if (crashed) crashes++;
        // a crash while it closes would cost the timeout of `close`
        else first.host.steps.crashAt = undefined;
        const answered = first.host.answers.map(({ id }) => id);

        if (step % 3 === 0) {
          // the next process crashes while recovering from this crash
          const crashAt = { step: 1 + Math.floor(12 * random.next()), applied };
          const second = await startHost(world, { crashAt });
          await second.host.state();
          second.host.steps.crashed = true;
        }
        const { host, to } = await startHost(world);
        expect(await expectAtomic(host, to, commands, where), where).toEqual(expect.arrayContaining(answered));
        const more = script(random, 3, commands.length);
        for (const command of more) await run(host, to, command);
        await host.until(() => host.answers.filter(({ id }) => id).length === more.length);
        await expectAtomic(host, to, [...commands, ...more], where);
      }
    expect(crashes).toBeGreaterThan(20 / STRIDE);
  }, 120_000);

  it('are refused if a topic rejects the message or is deleted, without affecting concurrent messages', async () => {
    const { host, to } = await startHost(new World());
    const { storage } = host.node;
    const topicOf = async (name, overrides) => storage.shards(await storage.createTopic(name, { overrides }));
    const small = await topicOf('small', { maxMessageBytes: 1000 });
    const gone = await topicOf('gone', {});
    const other = await topicOf('other', {});
    await host.run({ id: 'before', to: gone });
    await host.until(() => host.answers.length === 1);
    await storage.deleteTopic('gone');
    const commands = [
      { id: 'a', to },
      { id: 'large', to: [to[0], small[0]], pad: 1000 },
      { id: 'b', to: [to[1], small[0]] },
      { id: 'gone', to: [to[0], gone[0]] },
      { id: 'c', to: [to[0], other[0]] },
    ];
    for (const command of commands) await host.run(command);
    await host.until(() => host.answers.length === 1 + commands.length);
    const answers = Object.fromEntries(host.answers.map(({ id, now, refused }) => [id, now ?? refused]));
    expect(answers).toEqual({ before: 1, a: 1, large: 'BATCH_TOO_LARGE', b: 1, gone: 'TOPIC_UNKNOWN', c: 1 });
    expect(await host.state()).toEqual({ a: '1', all: '4', b: '1', before: '1', c: '1' });
    expect(await visibleKeys([...to, small[0], other[0]])).toEqual([['a', 'c'], ['a', 'b'], ['a'], ['b'], ['c']]);
  });

  it('are stored atomically when another node takes over, whatever the old owner has in flight', async () => {
    for (let moment = 1; moment <= 12; moment++) {
      const world = new World();
      const { promise: opened, resolve: open } = Promise.withResolvers();
      let appends = 0;
      const append = (call) => (++appends === moment ? opened.then(call) : call());
      const first = await startHost(world, { faults: { append }, clock: fastClock });
      const commands = script(new SeededRandom(moment), 10);
      for (const [index, command] of commands.entries()) {
        await run(first.host, first.to, command);
        if (index % 3 === 0) await first.host.until(() => first.host.answers.length > index || appends >= moment);
      }
      await first.host.until(() => first.host.answers.length === commands.length || appends >= moment);

      const { host, to } = await startHost(world);
      const more = script(new SeededRandom(moment), 3, commands.length);
      for (const command of more.slice(0, 2)) await run(host, to, command);
      open();
      await first.host.until(() => first.host.answers.length === commands.length);
      await run(host, to, more[2]);
      await host.until(() => host.answers.length === more.length);
      const answered = [...first.host.answers, ...host.answers].filter(({ now, failure }) => now && !failure);
      const stored = await expectAtomic(host, to, [...commands, ...more], `at append ${moment}`);
      expect(stored).toEqual(expect.arrayContaining(answered.map(({ id }) => id)));
    }
  }, 60_000);

  it(
    'are stored atomically when appends fail, are lost or are late, and the state is reloaded',
    async () => {
      const count = { refused: 0, dropped: 0 };
      for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
        const random = new SeededRandom(seed);
        const outage = new Outage(random);
        const { host, to } = await startHost(new World(), {
          faults: outage,
          clock: fastClock,
          tuning: { recoverTimeoutMs: 20 },
        });
        const commands = script(random, 40);
        for (const [index, command] of commands.entries()) {
          if (index % 10 === 5) outage.begin();
          await run(host, to, command);
          if (random.next() < 0.5) await host.until(() => host.answers.length > index);
        }
        await host.until(() => host.answers.length === commands.length);
        outage.end();
        const stored = await expectAtomic(host, to, commands, `seed ${seed}`);
        for (const { id, now, refused, failure } of host.answers) {
          if (failure) count.dropped++;
          else if (refused) count.refused++;
          if (!failure) expect(stored.includes(id), `seed ${seed}, ${id}`).toBe(now === 1);
        }
      }
      expect(count.refused).toBeGreaterThan(0);
      expect(count.dropped).toBeGreaterThan(0);
    },
    15_000 * SEEDS,
  );
});

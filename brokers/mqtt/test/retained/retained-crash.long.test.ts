import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, expect, it } from 'vitest';
import { isFullRun } from '../../../../test/support/seeds.ts';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { fastClock, RetainedClient } from './retained-world.ts';

afterEach(closeWorlds);

/** The test crashes at every STRIDE-th step. */
const STRIDE = isFullRun ? 4 : 12;
const NAMES = ['a', 'b/1', 'b/2', 'c/ü'];
const rules = [{ match: 'b/#', topic: 'b', shards: 2 }];
/**
 * The timestamp of the last message. It always increases, because adding shards can move a name to another shard, and
 * across shards the later timestamp wins.
 */
let now = Date.now();

/** The clients' view of each name: the last acknowledged value, and the values that may have been published since. */
class ExpectedValues {
  readonly #names = new Map(NAMES.map((name) => [name, { acknowledged: '', tried: [] }]));

  get(name) {
    return this.#names.get(name);
  }

  /** Checks the values found on a node, and makes them the new baseline. */
  check(found, where) {
    for (const [name, known] of this.#names) {
      const value = found[name] ?? '';
      expect([known.acknowledged, ...known.tried], `${name}, ${where}`).toContain(value);
      this.#names.set(name, { acknowledged: value, tried: [] });
    }
  }
}

/**
 * One client publishes until it is done or the node crashes. Another checks that it never sees an older value after a
 * newer one.
 */
async function runClients(host, retained, known, random, where) {
  let number = 0;
  let isOver = false;
  const publish = async () => {
    for (; number < 25 && !host.steps.crashed; number++) {
      const name = NAMES[Math.floor(random.next() * NAMES.length)];
      const timestamp = ++now;
      const text = random.next() < 0.3 ? '' : String(timestamp);
      const state = known.get(name);
      const shards = host.node.storage.topic('b')?.shards ?? 8;
      if (shards < 8 && random.next() < 0.1) await host.node.storage.alterTopic('b', { shards: shards + 1 });
      if (random.next() < 0.2) await retained.publish(name, 'passing', { retain: false });
      state.tried.push(text);
      await retained.publish(name, text, { timestamp });
      state.acknowledged = text;
      state.tried = [];
      if (random.next() < 0.2) known.check(await retained.find(), where);
    }
  };
  const watch = async () => {
    const newest = {};
    while (!isOver) {
      for (const [name, text] of Object.entries(await retained.find())) {
        expect(Number(text), `${name}, ${where}`).toBeGreaterThanOrEqual(newest[name] ?? 0);
        newest[name] = Number(text);
      }
      // yield explicitly, because lookups served from memory never yield to the event loop
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  const end = () => {
    isOver = true;
  };
  const dead = host.until(() => isOver);
  const untilCrash = (work) =>
    Promise.race([
      work.catch((error) => {
        if (!host.steps.crashed) throw error;
      }),
      dead,
    ]);
  await Promise.all([untilCrash(publish()).finally(end), untilCrash(watch())]);
}

it('a crash at any step never loses, resurrects or rolls back a retained message', async () => {
  let crashes = 0;
  for (const applied of [false, true])
    for (let step = 1, crashed = true; crashed; step += STRIDE) {
      const where = `crash at step ${step}, applied: ${applied}`;
      const world = new World();
      const known = new ExpectedValues();
      const random = new SeededRandom(step);
      for (const crashAt of [{ step, applied }, undefined]) {
        const host = await world.host({ crashAt });
        if (host.steps.crashed) continue;
        const retained = await RetainedClient.open(host.node.storage, { rules, clock: fastClock }).catch((error) => {
          if (!host.steps.crashed) throw error;
        });
        if (retained === undefined) continue;
        if (crashAt === undefined) known.check(await retained.find(), where);
        await runClients(host, retained, known, random, where);
        if (crashAt === undefined) known.check(await retained.find(), where);
        else crashed = host.steps.crashed;
        await retained.messages.close();
      }
      if (crashed) crashes++;
    }
  expect(crashes).toBeGreaterThan(80 / STRIDE);
}, 120_000);

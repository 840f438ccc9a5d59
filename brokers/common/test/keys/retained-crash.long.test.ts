import { SeededRandom } from '@robustmq/core/testing';
import { afterEach, expect, it } from 'vitest';
import { isWhole } from '../../../../test/support/seeds.ts';
import { closeWorlds, World } from '../state/world.ts';
import { hasty, Retained } from './retained-world.ts';

afterEach(closeWorlds);

/** Every so many-th step is one to crash at. */
const STRIDE = isWhole ? 4 : 12;
const NAMES = ['a', 'b/1', 'b/2', 'c/ü'];
const rules = [{ match: 'b/#', topic: 'b', shards: 2 }];
/** Of messages: with more shards a name has another one, and then the later message counts. */
let now = Date.now();

/** What clients know: of each name what was published last and acknowledged, and what may have been published since. */
class Known {
  readonly #names = new Map(NAMES.map((name) => [name, { acknowledged: '', tried: [] }]));

  get(name) {
    return this.#names.get(name);
  }

  /** What a new node has is what counts from now on. */
  check(found, where) {
    for (const [name, known] of this.#names) {
      const value = found[name] ?? '';
      expect([known.acknowledged, ...known.tried], `${name}, ${where}`).toContain(value);
      this.#names.set(name, { acknowledged: value, tried: [] });
    }
  }
}

/**
 * Clients publish until it is enough, or the node is dead; another one never sees an older value behind a newer one.
 */
async function play(host, retained, known, random, where) {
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
      // what is in memory is found without one
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  const end = () => {
    isOver = true;
  };
  const dead = host.until(() => isOver);
  const orDead = (work) =>
    Promise.race([
      work.catch((error) => {
        if (!host.steps.crashed) throw error;
      }),
      dead,
    ]);
  await Promise.all([orDead(publish()).finally(end), orDead(watch())]);
}

it('a crash at any step loses no retained message, brings none back, and none is older than one that was seen', async () => {
  let crashes = 0;
  for (const applied of [false, true])
    for (let step = 1, crashed = true; crashed; step += STRIDE) {
      const where = `crash at step ${step}, applied: ${applied}`;
      const world = new World();
      const known = new Known();
      const random = new SeededRandom(step);
      for (const crashAt of [{ step, applied }, undefined]) {
        const host = await world.host({ crashAt });
        if (host.steps.crashed) continue;
        const retained = await Retained.open(host.node.storage, { rules, clock: hasty }).catch((error) => {
          if (!host.steps.crashed) throw error;
        });
        if (retained === undefined) continue;
        if (crashAt === undefined) known.check(await retained.find(), where);
        await play(host, retained, known, random, where);
        if (crashAt === undefined) known.check(await retained.find(), where);
        else crashed = host.steps.crashed;
        await retained.messages.close();
      }
      if (crashed) crashes++;
    }
  expect(crashes).toBeGreaterThan(80 / STRIDE);
}, 120_000);

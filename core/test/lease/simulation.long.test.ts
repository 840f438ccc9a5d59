import { describe, expect, test } from 'vitest';
import { cases, seed } from '../../../test/support/seeds.ts';
import { copyOf, openWorld, STORE_KINDS } from './world.ts';

const SEEDS = Array.from({ length: cases(80) }, (_, at) => seed + at);

describe.each([...Object.keys(STORE_KINDS), 'with an expiry rule'])('%s', (kind) => {
  test.each(SEEDS)('only production changes the store, through restarts, moves and copies (seed %i)', (one) =>
    simulate(one, kind),
  );
});

test.each(['generation', 'claim'])('the simulation fails without the %s', async (name) => {
  const all = async () => {
    for (const one of SEEDS) await simulate(one, 'ordinary', name);
  };
  await expect(all()).rejects.toThrow('a copy');
});

test('the row in Meta stays small over two months with a new broker every six hours', async () => {
  const { start, meta, clock } = openWorld();
  const owner = await start(meta);
  for (let node = 2; node < 242; node++) {
    const broker = await start(meta, { node });
    expect([await owner.change(0), await broker.change(0)]).toEqual(['done', 'done']);
    await broker.stop();
    await clock.advance(6 * 3_600_000);
  }
  const { entries } = await meta.list({ prefix: '' });
  expect(entries.reduce((bytes, { value }) => bytes + value.length, 0)).toBeLessThan(6000);
}, 120_000);

async function simulate(seed, storeKind, dropped) {
  const { start, meta, clock, random, store } = openWorld(seed, 300, STORE_KINDS[storeKind]);
  store.before = (kind, name) => (kind === 'put' && name.startsWith(dropped) ? 'dropped' : undefined);
  const pick = (all) => all[Math.floor(random.next() * all.length)];
  const nodes = [];
  const change = async (node) => expect(await node.change(), 'production').toBe('done');
  const boot = async (at) => {
    const known = pick([nodes[at], undefined]) ?? { node: at + 1 };
    nodes[at] = await start(meta, known);
    await nodes[at].change(0);
  };
  const tryCopy = async (copy) => {
    const process = await start(copy, { node: pick(nodes).node });
    expect(await process.change(), 'a copy').toBe('INSTANCE_CHANGED');
    await process.stop();
  };
  const copies = [await copyOf(meta)];
  for (let at = 0; at <= seed % 3; at++) await boot(at);
  for (const node of nodes) await change(node);
  const steps = [
    () => change(pick(nodes)),
    () => clock.advance(random.next() * 40_000),
    async () => copies.push(await copyOf(meta)),
    () => tryCopy(pick(copies)),
    async () => tryCopy(await copyOf(meta)),
    async () => {
      const at = pick(nodes).node - 1;
      await nodes[at][pick(['stop', 'kill'])]();
      await boot(at);
      await change(nodes[at]);
    },
    async () => {
      await change(pick(nodes));
      await clock.advance(12_000);
      const ends = nodes.map(() => pick(['stop', 'kill']));
      for (const [at, node] of nodes.entries()) await node[ends[at]]();
      await tryCopy(pick(copies));
      copies.push(await copyOf(meta));
      for (const at of nodes.keys()) await boot(at);
      for (const node of nodes) await change(node);
    },
  ];
  if (storeKind === 'with an expiry rule')
    steps.push(async () => {
      for (const name of [...store.values.keys()].slice(0, random.next() * store.values.size + 1))
        store.values.delete(name);
      await clock.advance(12_000);
      await change(pick(nodes));
      await clock.advance(12_000);
    });
  for (let step = 0; step < 40; step++) await pick(steps)();
}

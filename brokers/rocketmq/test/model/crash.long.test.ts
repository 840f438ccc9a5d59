import { afterEach, expect, test } from 'vitest';
import { bodyOf, closeSites, site } from './site.ts';

afterEach(closeSites);

/**
 * The producer's decision for each message, which it returns when checked. It does not end the last two transactions on
 * its own.
 */
const FATES = { a: 'commit', b: 'rollback', c: 'commit', d: 'commit', e: 'rollback' };
const IDS = Object.keys(FATES);

/** @returns whether the node died before its work was done */
async function run(step, secondStep) {
  const first = await site();
  const { world } = first;
  await first.model.setTopic(first.caller, 't', 1);
  const [stored, ended] = [new Set(), new Set()];
  const hasCrashed = await crashing(first, step, async (isAlive) => {
    for (const some of [IDS.slice(0, 2), IDS.slice(2)])
      await Promise.all(
        some.map(async (id) => {
          await first.half(id, { checkAfterMs: 0 });
          if (isAlive()) stored.add(id);
          if (id > 'c') return;
          await Promise.all([first.end(id, FATES[id]), first.end(id, FATES[id])]);
          if (isAlive()) ended.add(id);
        }),
      );
  });
  const config = { transactionCheckMs: 5, maxTransactionChecks: 1e6 };
  // crash again during recovery; afterwards producers end the transactions they are checked for
  const second = await site({ world, config });
  await crashing(second, secondStep, async () => {
    for (const id of stored) if (!ended.has(id)) await second.end(id, FATES[id]);
  });

  const last = await site({ world, config });
  const asked = [];
  const check = ({ id }) => asked.push(id) && last.end(id, FATES[id]).catch(() => {});
  last.model.addProducer({ caller: last.caller, serves: () => true, check });
  const owed = [...stored].filter((id) => FATES[id] === 'commit');
  await expect.poll(() => last.bodies()).toEqual(expect.arrayContaining(owed));
  // repeating an end, or contradicting an acknowledged one, has no effect
  for (const id of IDS) await last.end(id, ended.has(id) ? 'commit' : FATES[id]);
  await last.send('last');
  await expect.poll(() => last.bodies()).toContain('last');
  const bodies = (await last.bodies()).filter((body) => body !== 'last');
  const where = `steps ${step} and ${secondStep}`;
  expect(bodies, where).toEqual([...new Set(bodies)].filter((id) => FATES[id] === 'commit'));
  expect(
    asked.filter((id) => ended.has(id)),
    where,
  ).toEqual([]);
  expect((await last.receive()).map(bodyOf).sort(), where).toEqual([...bodies, 'last'].sort());
  return hasCrashed;
}

/**
 * Each step is tested twice: the node crashes either before it, or after it is applied but before it is acknowledged.
 */
async function crashing({ host, close }, step, work) {
  const { steps } = host;
  steps.crashAt = { step: steps.count + 1 + (step >> 1), applied: step % 2 === 1 };
  let outcome: unknown;
  void work(() => !steps.crashed)
    .then(close)
    .then(
      () => (outcome = 'done'),
      (error) => (outcome = error),
    );
  await host.until(() => outcome !== undefined);
  if (!steps.crashed) expect(outcome).toBe('done');
  await host.close();
  return steps.crashed;
}

test('after any two crashes, a committed message is stored exactly once and a rolled-back one never', async () => {
  const AT_A_TIME = 8;
  let step = 0;
  for (let crashes = [true]; crashes.includes(true); step += AT_A_TIME) {
    crashes = await Promise.all(Array.from({ length: AT_A_TIME }, (_, at) => run(step + at, (7 * (step + at)) % 97)));
    await closeSites();
  }
  expect(step).toBeGreaterThan(40);
}, 300_000);

test('a transaction that has been checked can be committed after a restart', async () => {
  const config = { transactionCheckMs: 5, maxTransactionChecks: 1e6 };
  const first = await site({ config });
  await first.model.setTopic(first.caller, 't', 1);
  const asked = [];
  first.model.addProducer({ caller: first.caller, serves: () => true, check: (_, { checks }) => asked.push(checks) });
  await first.half('a');
  await expect.poll(async () => asked).toContain(2);
  await first.close();
  await first.host.close();
  const second = await site({ world: first.world, config });
  await second.end('a', 'commit');
  await expect.poll(() => second.bodies()).toEqual(['a']);
});

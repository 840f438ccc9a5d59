import { afterEach, expect, test } from 'vitest';
import { bodyOf, closeSites, site } from './site.ts';

afterEach(closeSites);

/** What its producer has decided, and says when it is asked. It does not end the last two by itself. */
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
  // once more while it recovers, and producers end what they are asked about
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
  // an end that comes again, or the opposite of one that was answered, does nothing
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

/** Each step counts twice: the node dies before it, or after it and before anybody hears of it. */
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

test('wherever two crashes fall, a committed message is in its topic once, and one that was rolled back never', async () => {
  const AT_A_TIME = 8;
  let step = 0;
  for (let crashes = [true]; crashes.includes(true); step += AT_A_TIME) {
    crashes = await Promise.all(Array.from({ length: AT_A_TIME }, (_, at) => run(step + at, (7 * (step + at)) % 97)));
    await closeSites();
  }
  expect(step).toBeGreaterThan(40);
}, 300_000);

test('a transaction that its producer was asked about is committed after a restart', async () => {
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

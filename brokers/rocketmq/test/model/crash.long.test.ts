import { afterEach, expect, test } from 'vitest';
import { bodyOf, closeTestNodes, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

/**
 * The producer's decision for each message, which it returns in a transaction check. The producer does not end the last
 * two transactions on its own.
 */
const OUTCOMES = { a: 'commit', b: 'rollback', c: 'commit', d: 'commit', e: 'rollback' };
const IDS = Object.keys(OUTCOMES);

/**
 * Runs the transactions with a crash at `step`, and another at `secondStep` of the recovery. Returns whether the first
 * crash came before the work was done.
 */
async function run(step, secondStep) {
  const first = await openTestNode();
  const { world } = first;
  await first.model.setTopic(first.caller, 't', 1);
  const [stored, ended] = [new Set(), new Set()];
  const hasCrashed = await crashAtStep(first, step, async (isAlive) => {
    for (const some of [IDS.slice(0, 2), IDS.slice(2)])
      await Promise.all(
        some.map(async (id) => {
          await first.half(id, { checkAfterMs: 0 });
          if (isAlive()) stored.add(id);
          if (id > 'c') return;
          await Promise.all([first.end(id, OUTCOMES[id]), first.end(id, OUTCOMES[id])]);
          if (isAlive()) ended.add(id);
        }),
      );
  });
  const config = { transactionCheckMs: 5, maxTransactionChecks: 1e6 };
  // crash again during recovery; afterwards the producer ends each transaction that the broker checks
  const second = await openTestNode({ world, config });
  await crashAtStep(second, secondStep, async () => {
    for (const id of stored) if (!ended.has(id)) await second.end(id, OUTCOMES[id]);
  });

  const last = await openTestNode({ world, config });
  const checked = [];
  const check = ({ id }) => checked.push(id) && last.end(id, OUTCOMES[id]).catch(() => {});
  last.model.addProducer({ caller: last.caller, serves: () => true, check });
  const mustBeDelivered = [...stored].filter((id) => OUTCOMES[id] === 'commit');
  await expect.poll(() => last.bodies()).toEqual(expect.arrayContaining(mustBeDelivered));
  // ending a transaction again has no effect, even a commit after an acknowledged rollback
  for (const id of IDS) await last.end(id, ended.has(id) ? 'commit' : OUTCOMES[id]);
  await last.send('last');
  await expect.poll(() => last.bodies()).toContain('last');
  const bodies = (await last.bodies()).filter((body) => body !== 'last');
  const where = `steps ${step} and ${secondStep}`;
  expect(bodies, where).toEqual([...new Set(bodies)].filter((id) => OUTCOMES[id] === 'commit'));
  expect(
    checked.filter((id) => ended.has(id)),
    where,
  ).toEqual([]);
  expect((await last.receive()).map(bodyOf).sort(), where).toEqual([...bodies, 'last'].sort());
  return hasCrashed;
}

/**
 * Runs `work` and crashes the node at one storage step. Two consecutive values of `step` select the same storage step:
 * the even one crashes before it is applied, the odd one after it is applied but before it is acknowledged.
 */
async function crashAtStep({ host, close }, step, work) {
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
  const PARALLEL_RUNS = 8;
  let step = 0;
  for (let crashes = [true]; crashes.includes(true); step += PARALLEL_RUNS) {
    crashes = await Promise.all(
      Array.from({ length: PARALLEL_RUNS }, (_, at) => run(step + at, (7 * (step + at)) % 97)),
    );
    await closeTestNodes();
  }
  expect(step).toBeGreaterThan(40);
}, 300_000);

test('a transaction that has been checked can be committed after a restart', async () => {
  const config = { transactionCheckMs: 5, maxTransactionChecks: 1e6 };
  const first = await openTestNode({ config });
  await first.model.setTopic(first.caller, 't', 1);
  const checked = [];
  first.model.addProducer({ caller: first.caller, serves: () => true, check: (_, { checks }) => checked.push(checks) });
  await first.half('a');
  await expect.poll(async () => checked).toContain(2);
  await first.close();
  await first.host.close();
  const second = await openTestNode({ world: first.world, config });
  await second.end('a', 'commit');
  await expect.poll(() => second.bodies()).toEqual(['a']);
});

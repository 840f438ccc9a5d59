import { afterEach, expect, test } from 'vitest';
import { World } from '../../../common/test/state/world.ts';
import { bodyOf, closeTestNodes, deadLetterTo, numbers, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

const declareAll = async ({ declare }) => ({
  one: await declare('one'),
  two: await declare('two'),
  q: await declare('q', deadLetterTo('one,two')),
});
/** A message's number determines whether it is acknowledged, rejected or left unacknowledged. */
const outcomeOf = (body) => ['ack', 'reject', undefined][body % 3];

/**
 * Runs the workload with a crash at the given step, restarts the node and checks the queues.
 * @returns whether the node crashed before its work was done
 */
async function run(step) {
  const world = new World();
  const first = await openTestNode({ world, nodeId: 1 });
  const { steps } = first.host;
  const { q, one, two } = await declareAll(first);
  const [confirmed, acknowledged, delivered] = [new Set(), new Set(), new Set()];
  const each = (delivery) => {
    const body = bodyOf(delivery);
    delivered.add(body);
    if (outcomeOf(body) === 'ack') acknowledged.add(body);
    if (outcomeOf(body) !== undefined) delivery.settle(outcomeOf(body));
  };
  await q.consume({ each });
  steps.crashAt = { step: steps.count + (step >> 1), applied: step % 2 === 1 };
  let isDone = false;
  const work = async () => {
    for (const bodies of [numbers(6), numbers(12).slice(6)])
      await Promise.all(bodies.map(async (body) => (await q.put(body)) === 'stored' && confirmed.add(body)));
    while (!steps.crashed && (await one.ready()) + (await two.ready()) < 8) await new Promise(setImmediate);
    await first.store.close();
    isDone = true;
  };
  void work().catch(() => {});
  await first.host.until(() => isDone);
  await first.host.close();

  const after = await declareAll(await openTestNode({ world, nodeId: 1 }));
  const again = await after.q.consume({ each: (one) => one.settle(outcomeOf(bodyOf(one)) ?? 'ack') });
  await after.q.ready();
  for (const one of again.got) if (delivered.has(bodyOf(one))) expect(one.redelivered).toBe(true);
  const seen = new Set([...confirmed, ...delivered, ...again.bodies()]);
  const kept = [...seen].filter((body) => outcomeOf(body) !== 'reject' && !acknowledged.has(body));
  expect(again.bodies(), `step ${step}`).toEqual(expect.arrayContaining(kept));
  if (!steps.crashed) expect(again.bodies()).toEqual(kept);
  // once this message has arrived, all earlier ones have too
  await after.q.put(1000);
  const rejected = [...seen, '1000'].filter((body) => outcomeOf(body) === 'reject').sort();
  for (const dead of [after.one, after.two]) {
    const { bodies } = await dead.consume();
    await expect.poll(bodies).toContain('1000');
    expect(bodies().sort(), `step ${step}`).toEqual(rejected);
  }
  return steps.crashed;
}

test('a crash at any step loses no confirmed message, and dead-letters each rejected one exactly once per queue', async () => {
  const CONCURRENCY = 16;
  let step = 0;
  for (let crashes = [true]; crashes.includes(true); step += CONCURRENCY) {
    crashes = await Promise.all(numbers(CONCURRENCY).map((at) => run(step + Number(at))));
    await closeTestNodes();
  }
  expect(step).toBeGreaterThan(2 * CONCURRENCY);
});

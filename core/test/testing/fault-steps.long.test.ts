import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { expect, it } from 'vitest';
import { FaultSteps, STEP_INTS } from '../../src/testing/fault-steps.ts';

const STEPS = 600_000;
const THREAD = `
  const { url, ints, started } = require('node:worker_threads').workerData;
  import(url).then(({ FaultSteps }) => {
    const steps = new FaultSteps(ints);
    Atomics.add(started, 0, 1);
    while (Atomics.load(started, 0) < 2);
    for (let i = 0; i < ${STEPS}; i++) steps.next({ operation: 'sync' });
  });`;

it.each([1, 3])('one in %i steps fails, even when threads step concurrently', async (every) => {
  const [ints, started] = [STEP_INTS, 1].map((count) => new Int32Array(new SharedArrayBuffer(4 * count)));
  const hits = new FaultSteps(ints).arm(1, { how: 'held', of: ['durable'], every });
  const workerData = { url: new URL('../../src/testing/fault-steps.ts', import.meta.url).href, ints, started };
  await Promise.all([1, 2].map(() => once(new Worker(THREAD, { eval: true, workerData }), 'exit')));
  expect(hits()).toBe((2 * STEPS) / every);
});

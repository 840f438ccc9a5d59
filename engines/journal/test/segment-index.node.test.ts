import { once } from 'node:events';
import { setImmediate as turn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { silentLogger, systemClock } from '@robustmq/core';
import { expect, test } from 'vitest';
import { SegmentIndex } from '../src/upkeep/segment-index.ts';

async function started() {
  const rows = {
    pages: () => [{ segments: [], revision: 1 }],
    async *watch(_from, signal) {
      await once(signal, 'abort');
      yield [];
    },
  };
  const index = new SegmentIndex({ rows, clock: systemClock, logger: silentLogger, onRow() {} });
  await index.start();
  return index;
}

test('closing an index ends its watch', async () => {
  const index = await started();
  expect(index.isLoaded).toBe(true);
  await expect(index.close()).resolves.toBeUndefined();
});

test('the index of a killed simulated node is garbage collected', async () => {
  const index = await started().then((abandoned) => new WeakRef(abandoned));
  await turn();
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  expect(index.deref()).toBeUndefined();
});

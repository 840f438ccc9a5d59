import { getEventListeners, once } from 'node:events';
import { setImmediate as turn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { systemClock as clock } from '../../src/index.ts';
import { forEachConcurrently } from '../../src/snapshot/jobs.ts';

const waitForAbort = async (_item, signal) => void (await once(signal, 'abort'));

test('abandoned jobs, such as those of a killed simulated node, are garbage collected', async () => {
  const abandon = (item) => {
    void forEachConcurrently([item], 1, { clock, signal: new AbortController().signal }, waitForAbort);
    return new WeakRef(item);
  };
  const item = abandon({});
  await turn();
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  expect(item.deref()).toBeUndefined();
});

test("jobs end with the reason of the caller's signal, and leave no listener on it", async () => {
  const stop = new AbortController();
  const world = { clock, signal: stop.signal };
  await forEachConcurrently([1], 1, world, async () => {});
  expect(getEventListeners(stop.signal, 'abort')).toEqual([]);
  const running = forEachConcurrently([1, 2], 1, world, waitForAbort);
  stop.abort(new Error('stopped'));
  await expect(running).rejects.toThrow('stopped');
  await expect(forEachConcurrently([1], 1, world, waitForAbort)).rejects.toThrow('stopped');
});

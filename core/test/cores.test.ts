import { fitThreadsTo, spareThreads } from '@robustmq/core/internal/runtime';
import { expect, onTestFinished, test } from 'vitest';
import { pretendCores } from '../../test/support/cores.ts';

const GIB = 1024 ** 3;

test.each([
  [1, undefined, 0],
  [3, undefined, 0],
  [4, undefined, 1],
  [8, undefined, 3],
  [64, undefined, 4],
  [64, GIB / 2, 0],
  [64, 2.5 * GIB, 2],
  [4, 16 * GIB, 1],
])('%i cores and a memory total of %s leave %i spare threads', (cores, totalBytes, threads) => {
  onTestFinished(pretendCores(cores));
  onTestFinished(() => fitThreadsTo());
  fitThreadsTo(totalBytes);
  expect(spareThreads()).toBe(threads);
});

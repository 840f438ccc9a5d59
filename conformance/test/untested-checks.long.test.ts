import { conformance } from '@robustmq/conformance';
import file from '@robustmq/engine-local-file';
import { afterEach, expect, it, vi } from 'vitest';

afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

it('an untested check is skipped, also if the author passes onNotTested', async () => {
  const [skip, onNotTested] = [vi.fn(), vi.fn()];
  await defineKillCheck([], { onNotTested }).run({ skip });
  expect(skip).toHaveBeenCalledWith(expect.stringContaining('pass `module`'));
  expect(onNotTested).toHaveBeenCalledOnce();
});

it('an untested check is skipped under Jest, unless a hook fails', async () => {
  vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const children = [];
  vi.stubGlobal(Symbol('JEST_STATE_SYMBOL'), { currentDescribeBlock: { children } });
  const test = defineKillCheck(children);
  await test.run();
  for (const each of children) each.status = 'done';
  expect(children.filter(({ status }) => status === 'skip')).toEqual([test]);
  test.errors.push(new Error('afterEach failed'));
  expect(test.status).toBe('done');
});

it('an untested check prints a warning under a runner that cannot skip', async () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  await defineKillCheck([]).run();
  expect(write).toHaveBeenCalledWith(expect.stringMatching(/SHARD-240 not tested.*NOT proven/));
});

/** Without `module`, this check cannot be tested. */
function defineKillCheck(tests, options = {}) {
  conformance({
    engine: file,
    describe: (_, define) => define(),
    it: (name, run) => tests.push({ name, run, errors: [], status: null }),
    ...options,
  });
  return tests.find(({ name }) => name.startsWith('SHARD-240'));
}

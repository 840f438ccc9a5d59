/** A test in the state of jest-circus, Jest's default runner. */
export interface JestTest {
  readonly errors: readonly unknown[];
}

/** Skips a running test. vitest and node:test pass its context as an argument, and mocha as `this`. */
export function skipTest(context: unknown, jestTest: JestTest | undefined, message: string): void {
  const test: { skip?(message: string): void } = Object(context);
  if (typeof test.skip === 'function') test.skip(message);
  else if (jestTest !== undefined && markSkipped(jestTest)) process.stderr.write(`${message}\n`);
  else process.stderr.write(`${message}. It is NOT proven, although this test runner counts it as passed.\n`);
}

/** The test that was just defined for a check. Jest has no API for it, so an unknown state gives undefined. */
export function lastJestTest(id: string): JestTest | undefined {
  const key = Object.getOwnPropertySymbols(globalThis).find(({ description }) => description === 'JEST_STATE_SYMBOL');
  const test = key && Reflect.get(globalThis, key)?.currentDescribeBlock?.children?.at?.(-1);
  return Array.isArray(test?.errors) && String(test.name).includes(id) ? test : undefined;
}

/** Jest overwrites the status when the test ends, and would not report a failed hook of a skipped test. */
function markSkipped(test: JestTest): boolean {
  return Reflect.defineProperty(test, 'status', { get: () => (test.errors.length > 0 ? 'done' : 'skip'), set() {} });
}

import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import { inspect } from 'node:util';
import { systemClock } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { deadlines, withDeadline } from '../deadline.ts';

/** Shorter than the timeout of a check, whose message does not name the method. */
const CALL_TIMEOUT_MS = 15_000;
const CONCURRENT_CALLS = 25;
const RETRY_MS = 50;
const RECOVERY_MS = 20_000;

/** More entries than most services return in one page. */
export const OVER_ONE_PAGE = 1025;

/** Calls one of the author's methods, and names it if it throws or hangs. */
export function call<T>(what: string, method: () => T | Promise<T>): Promise<T> {
  const result = (async () => await method())().catch((cause: unknown) => {
    throw new Error(`${what} threw: ${errorMessage(cause)}`, { cause });
  });
  return withDeadline(result, CALL_TIMEOUT_MS, (ms) => `${what} did not end within ${ms} ms`);
}

/** A call has kept failing. */
export class Stuck extends Error {
  /** Repeats the call for as long again. */
  readonly retry: () => Promise<unknown>;

  constructor(message: string, cause: unknown, retry: () => Promise<unknown>) {
    super(message, { cause });
    this.retry = retry;
  }
}

/** Repeats a call while the store recovers from a fault. A wrong result is not retried. */
export async function eventually<T>(failure: string, method: () => Promise<T>, ms: number = RECOVERY_MS): Promise<T> {
  for (const deadline = systemClock.monotonic() + ms * deadlines.scale; ; await setTimeout(RETRY_MS))
    try {
      return await method();
    } catch (cause) {
      if (cause instanceof assert.AssertionError) throw cause;
      if (systemClock.monotonic() > deadline)
        throw new Stuck(`${failure}: ${errorMessage(cause)}`, cause, () => eventually(failure, method, ms));
    }
}

export async function callForEach<T>(items: readonly T[], method: (item: T) => Promise<unknown>): Promise<void> {
  for (let i = 0; i < items.length; i += CONCURRENT_CALLS) await all(items.slice(i, i + CONCURRENT_CALLS).map(method));
}

/** Like `Promise.all`, but leaves no call running after a failure. */
export async function all<T>(calls: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(calls);
  return await Promise.all(calls);
}

export function assertBytes(found: Uint8Array | undefined, expected: Buffer | undefined, message: string): void {
  if (expected === undefined ? found === undefined : found instanceof Uint8Array && expected.equals(found)) return;
  assert.fail(`${message}: expected ${shown(expected)}, got ${shown(found)}`);
}

/** Compares two listings, in any order. */
export function assertListed(found: readonly string[], expected: readonly string[], what: string): void {
  const counts = `(expected ${expected.length} entries, got ${found.length})`;
  for (const name of found) assert.ok(expected.includes(name), `${what} wrongly returned "${name}" ${counts}`);
  for (const name of expected) assert.ok(found.includes(name), `${what} left out "${name}" ${counts}`);
  assert.ok(found.length === expected.length, `${what} returned an entry twice ${counts}`);
}

export function shown(value: unknown): string {
  if (!(value instanceof Uint8Array)) return inspect(value, { depth: 1, maxArrayLength: 4, maxStringLength: 40 });
  return `${value.length} bytes <${Buffer.from(value.subarray(0, 12)).toString('hex')}${value.length > 12 ? '...' : ''}>`;
}

/** Bytes that are not valid text, in the middle of a larger buffer. Their period is not a power of two. */
export function binary(length: number): Buffer {
  const pattern = Uint8Array.from({ length: 257 }, (_, i) => 255 - i);
  return Buffer.alloc(length + 6, pattern).subarray(3, 3 + length);
}

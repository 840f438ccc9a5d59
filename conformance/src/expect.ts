import assert from 'node:assert/strict';
import { isStorageError, type Outcome, type Recovered, type StorageCode, type StorageError } from '@robustmq/core';
import type { Stored } from './batches.ts';

/** Asserts that the promise rejects with a StorageError that has one of these codes. */
export async function refused(
  promise: Promise<unknown> | undefined,
  codes: StorageCode | readonly StorageCode[],
  outcome?: Outcome,
): Promise<StorageError> {
  const wanted = typeof codes === 'string' ? [codes] : codes;
  let given: unknown;
  try {
    given = await promise;
  } catch (error) {
    assert.ok(isStorageError(error), `expected a StorageError, got ${String(error)}`);
    assert.ok(wanted.includes(error.code), `expected ${wanted.join(' or ')}, got ${error.code}: ${error.message}`);
    if (outcome !== undefined) assert.equal(error.outcome, outcome, `outcome of ${error.code}`);
    return error;
  }
  assert.fail(`expected ${wanted.join(' or ')}, but the call succeeded with ${JSON.stringify(given)}`);
}

/** Returns the promise's value or its StorageError. Any other error fails the check. */
export async function settled<T>(
  promise: Promise<T>,
): Promise<{ readonly value: T } | { readonly error: StorageError }> {
  try {
    return { value: await promise };
  } catch (error) {
    assert.ok(isStorageError(error), `expected a StorageError, got ${String(error)}`);
    return { error };
  }
}

/**
 * Asserts the recovery result of an intact segment without checkpoints. An optional member may be missing, `undefined`
 * or `false`; core treats all three alike.
 */
export function assertEnd(recovered: Recovered, end: number, what = 'the recovered end'): void {
  assert.equal(recovered.end, end, `${what}: expected ${end}, got ${recovered.end}`);
  assert.ok(!recovered.mayBeShort, 'recovery returned `mayBeShort`, but no loss was accepted');
  assert.equal(recovered.checkpoint, undefined, 'recovery returned a checkpoint, but none was stored');
}

/** Asserts that the batches are contiguous from `base` and have exactly these bodies. */
export function assertHolds(found: readonly Stored[], base: number, bodies: readonly Buffer[]): void {
  let next = base;
  for (const [i, batch] of found.entries()) {
    assert.equal(batch.base, next, `offset of batch ${i}`);
    next = batch.next;
    const body = bodies[i];
    assert.ok(body !== undefined, `batch ${i} at offset ${batch.base} was never appended`);
    assert.ok(batch.body.equals(body), `batch ${i} at offset ${batch.base} is not what was appended`);
  }
  assert.equal(found.length, bodies.length, 'number of batches');
}

/**
 * The number of array elements decoded or encoded without yielding, about a millisecond of work. Long strings count as
 * several. A larger message is restarted on the interruptible path, so ordinary messages pay nothing for it.
 */
export const MAX_SYNC_ELEMENTS = 2000;

/** Thrown when {@link MAX_SYNC_ELEMENTS} is exceeded. */
export const SYNC_LIMIT_EXCEEDED: Error = new Error('too many elements to decode or encode without yielding');

/** The number of elements that a string of this size counts as. */
export function weightOf(stringBytes: number): number {
  return stringBytes >>> 8;
}

/** More than any message has. A count that can be infinite would need an object of its own. */
export const NO_SYNC_LIMIT: number = 2 ** 30 - 1;

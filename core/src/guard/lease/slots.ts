/**
 * A sequence of values in slots 1, 2, 3 and so on, for a store that cannot be listed. Old slots are removed, except
 * those that lead to the newest: the powers of two, and its number with the lowest bits cleared. For 22 these are 1, 2,
 * 4, 8, 16 and 20. A search from any slot therefore takes at most one round of reads for each bit, and one more.
 */

export interface Slot {
  readonly slot: number;
  readonly text: string;
}

/** A search may overlap this many writes. */
const RECENT_SLOTS = 4;
/** More than one, so that the removal catches up after a refusal. */
const MAX_CLEARED_AT_ONCE = 4;

/**
 * @param hint the last slot that is known to have been written or attempted
 * @param isThorough distrusts the hint, which a paused writer may have written again after its removal
 */
export async function findNewest(
  read: (slot: number) => Promise<string | undefined>,
  hint: number,
  isThorough: boolean,
): Promise<Slot | undefined> {
  const highestOf = async (slots: readonly number[]): Promise<Slot | undefined> => {
    const texts = await Promise.all(slots.map((slot) => (slot > 0 ? read(slot) : undefined)));
    return slots.flatMap((slot, at) => (texts[at] === undefined ? [] : { slot, text: texts[at] })).at(-1);
  };
  let newest = (await highestOf([hint])) ?? (await highestOf([hint - 1]));
  for (let isTrusted = newest !== undefined && !isThorough; ; isTrusted = true) {
    const later = await highestOf(successors(newest?.slot ?? hint, isTrusted));
    if (later === undefined) return newest;
    newest = later;
  }
}

/**
 * Removes a few old slots, in order, and stops at the first failure.
 * @param cleared the result of the last call
 */
export async function removeOld(
  remove: (slot: number) => Promise<unknown>,
  cleared: number,
  newest: number,
): Promise<number> {
  const end = Math.min(newest - RECENT_SLOTS, cleared + MAX_CLEARED_AT_ONCE);
  for (let passed = cleared + 1; passed <= end; passed++)
    for (let step = lowestBit(passed) / 2; step >= 1; step /= 2)
      try {
        if (!isPowerOfTwo(passed - step)) await remove(passed - step);
      } catch {
        return passed - 1;
      }
  return Math.max(cleared, end);
}

/**
 * The slots of which one exists if any slot after `from` does.
 * @param exists slot `from` has not been removed, which rules out the distant ones
 */
function successors(from: number, exists: boolean): number[] {
  const end = exists && !isPowerOfTwo(from) ? from + lowestBit(from) : Number.POSITIVE_INFINITY;
  const slots = [from + 1];
  for (let last = from + 1; !isPowerOfTwo(last) && last + lowestBit(last) < end; slots.push(last))
    last += lowestBit(last);
  return slots;
}

/** Avoids bitwise operators, which end at 32 bits. */
function lowestBit(slot: number): number {
  let bit = 1;
  while (slot % (2 * bit) === 0) bit *= 2;
  return bit;
}

function isPowerOfTwo(slot: number): boolean {
  return lowestBit(slot) === slot;
}

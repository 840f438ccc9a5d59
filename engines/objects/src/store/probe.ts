import { type ObjectStore, StoreError } from './port.ts';

const CONCURRENT_PUTS = 12;
export const PROBE_ROUNDS = 2;

export const PROBE_REQUESTS: number = CONCURRENT_PUTS * PROBE_ROUNDS;

/**
 * Sends several concurrent create-if-absent requests for one object. Unless exactly one succeeds, conditional creates
 * are unreliable even as a second line of defence: some stores ignore the condition, and some check and then act.
 * `keys` must be unused names, and the caller deletes whatever is left under them.
 * @throws StoreError if the probe is inconclusive because the store is unreachable or denies access
 */
export async function probeConditionalCreates(store: ObjectStore, keys: readonly string[]): Promise<boolean> {
  for (const key of keys.slice(0, PROBE_ROUNDS)) {
    const results = await Promise.allSettled(
      Array.from({ length: CONCURRENT_PUTS }, (_, racer) =>
        store.put(key, [Buffer.from(String(racer))], { uid: String(racer), ifAbsent: true }),
      ),
    );
    await store.delete(key);
    const refusals = results.flatMap((result) => (result.status === 'rejected' ? [result.reason as unknown] : []));
    for (const refusal of refusals) {
      if (!(refusal instanceof StoreError)) throw refusal;
      // the store does not support conditional requests
      if (refusal.trouble === 'refused') return false;
      if (refusal.trouble !== 'exists' && refusal.trouble !== 'conflict') throw refusal;
    }
    if (results.length - refusals.length !== 1) return false;
  }
  return true;
}

import { sleep } from '../../runtime/async/sleep.ts';
import type { Clock, Random } from '../../runtime/world.ts';
import { newestOf } from './generation.ts';
import { type LeasedStore, LeaseValues } from './lease-values.ts';

/** Each takes a tenth of the owner's poll interval. */
const READS = 15;

/** For a process without Meta: writes a claim, unless the owner has stopped cleanly. @returns the node that answers */
export async function runningOwner(
  store: LeasedStore,
  world: { readonly clock: Clock; readonly random: Random },
): Promise<string | undefined> {
  const values = new LeaseValues(store);
  const stored = await values.generations();
  const before = newestOf(stored.plain, stored.numbered);
  if (before === undefined || before.isReleased) return undefined;
  await (before.claim === undefined
    ? store.put('claim', Buffer.from(world.random.uuid()))
    : values.putClaim(before.claim, world.random.uuid()));
  for (let count = 0; count < READS; count++) {
    await sleep(world, before.pollMs / 10);
    const { plain, numbered } = await values.generations();
    const now = newestOf(plain, numbered);
    if (now !== undefined && now.token !== before.token) return now.by;
  }
  return undefined;
}

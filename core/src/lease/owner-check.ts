import { sleep } from '../async/sleep.ts';
import type { Clock, Random } from '../world.ts';
import { type Generation, parseGeneration } from './generation.ts';
import type { LeasedStore } from './store-lease.ts';

/** Each takes a tenth of the owner's poll interval. */
const READS = 15;

/** For a process without Meta: writes a claim, unless the owner has stopped cleanly. @returns the node that answers */
export async function runningOwner(
  store: LeasedStore,
  world: { readonly clock: Clock; readonly random: Random },
): Promise<string | undefined> {
  const read = async (): Promise<Generation | undefined> =>
    parseGeneration(Buffer.from((await store.get('generation')) ?? []).toString());
  const before = await read();
  if (before === undefined || before.isReleased) return undefined;
  await store.put('claim', Buffer.from(world.random.uuid()));
  for (let count = 0; count < READS; count++) {
    await sleep(world, before.pollMs / 10);
    const now = await read();
    if (now !== undefined && now.token !== before.token) return now.by;
  }
  return undefined;
}

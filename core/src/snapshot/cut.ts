/**
 * Finds a consistent end offset for each log of a snapshot. Internal topics store positions in users' logs and the
 * outcomes of users' transactions, so the two must agree:
 *
 *     ends of internal topics -> ends of all topics -> ends of internal topics again
 *
 * If the first and last readings are equal, the brokers' state did not change while the ends were read. It then refers
 * to nothing beyond an end, and no log has a marker for a transaction that it has not decided. Holding back appends to
 * internal topics makes that likely. The comparison makes it certain, even if a node restarts in between.
 *
 * The end is the committed offset. The last stable offset could be below the positions of consumers that read
 * uncommitted records, or between a committed record and its marker.
 */
import { sleep } from '../runtime/async/sleep.ts';
import { RobustError } from '../runtime/errors.ts';
import type { Clock } from '../runtime/world.ts';
import { MAX_HOLD_MS, type PauseRequest, type PauseResponse, type ShardEnd } from '../storage/snapshot-pause.ts';

/** Sends a request to every live node. */
export type AskNodes = (request: PauseRequest) => Promise<readonly PauseResponse[]>;

/** Keyed by {@link shardKey}. */
export type Cut = ReadonlyMap<string, ShardEnd>;

/**
 * The limit on rounds of reading the ends. It leaves enough time for appends that were in flight when the hold began.
 */
const MAX_ROUNDS = 50;
const ROUND_MS = 5;

export function shardKey(topicId: string, shard: number): string {
  return `${topicId}/${shard}`;
}

/** Returns the ends of the open shards. @throws SNAPSHOT_DISTURBED, and the errors of `ask` */
export async function cutLogs(ask: AskNodes, holder: string, pause: () => Promise<void>): Promise<Cut> {
  const ends = async (internalOnly: boolean): Promise<Cut> =>
    newestEnds(await ask({ type: 'ends', holder, internalOnly }));
  try {
    await ask({ type: 'hold', holder });
    let before = await ends(true);
    for (let round = 0; round < MAX_ROUNDS; round++) {
      const all = await ends(false);
      const after = await ends(true);
      if (isSame(before, after)) return new Map([...all, ...after]);
      await pause();
      before = await ends(true);
    }
    throw snapshotDisturbedError('the state of the brokers kept changing');
  } finally {
    // a node that misses this request releases the hold after a timeout
    await ask({ type: 'release', holder }).catch(() => {});
  }
}

/**
 * A `pause` for {@link cutLogs} that gives up soon after the hold has expired. On an overloaded cluster, the remaining
 * rounds would take minutes and all fail, whereas the next attempt holds the appends again.
 */
export function whileHeld(world: { readonly clock: Clock; readonly signal?: AbortSignal }): () => Promise<void> {
  const until = world.clock.monotonic() + 2 * MAX_HOLD_MS;
  return async () => {
    if (world.clock.monotonic() > until) throw snapshotDisturbedError('the nodes answered too slowly for a cut');
    await sleep(world, ROUND_MS);
  };
}

export function snapshotDisturbedError(what: string): RobustError {
  return new RobustError('SNAPSHOT_DISTURBED', what, {
    hint: 'Take the snapshot again; the data already stored is reused',
    retryable: true,
  });
}

export function isDisturbed(error: unknown): boolean {
  return error instanceof RobustError && error.code === 'SNAPSHOT_DISTURBED';
}

/** Picks the newest end of each shard, since a former owner may not know yet that it was replaced. */
export function newestEnds(answers: readonly PauseResponse[]): Cut {
  const cut = new Map<string, ShardEnd>();
  for (const one of answers.flatMap(({ ends = [] }) => ends)) {
    const key = shardKey(one.topicId, one.shard);
    const known = cut.get(key);
    if (known === undefined || (one.end - known.end || one.epoch - known.epoch) > 0) cut.set(key, one);
  }
  return cut;
}

function isSame(one: Cut, other: Cut): boolean {
  return one.size === other.size && [...one].every(([key, { end }]) => other.get(key)?.end === end);
}

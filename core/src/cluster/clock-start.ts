/** How a starting node learns the cluster's time before it uses it. */
import { registeredNodes } from '../membership/cluster.ts';
import { HEARTBEATS, heartbeatCodec } from '../membership/rows.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { sleep } from '../runtime/async/sleep.ts';
import type { ClockNode, ClusterClock } from './cluster-clock.ts';

const MAJORITY_TIMEOUT_MS = 5000;
const POLL_MS = 50;

/** Reads the members' last heartbeats. Engines need them, and open before the storage follows the heartbeats. */
export async function loadClusterTime(clock: ClusterClock, meta: Meta, self: Omit<ClockNode, 'isUp'>): Promise<void> {
  clock.setNodes(self, await registeredNodes(meta));
  for await (const { key, value } of rowsOf(meta, HEARTBEATS))
    clock.recordTime(Number(key.slice(HEARTBEATS.length)), heartbeatCodec.decode(value, key));
}

/**
 * Heartbeats that look old mean either a downtime or that this node's clock is ahead. Waits for new ones, which tell
 * the two apart. If most members stay down, the others decide; a disposable broker needs at least one of them.
 */
export async function waitForClusterTime(clock: ClusterClock, signal: AbortSignal): Promise<void> {
  const until = clock.monotonic() + MAJORITY_TIMEOUT_MS;
  while (clock.knownShare() <= (clock.monotonic() < until ? 0.5 : 0)) {
    signal.throwIfAborted();
    await sleep({ clock, signal }, POLL_MS);
  }
}

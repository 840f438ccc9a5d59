import type { StorageAdapter } from '../adapter.ts';
import type { Peer } from '../membership/peer.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import type { ShardLog } from '../shard/log.ts';
import { Waiter, WaitSet } from '../shard/read/waiter.ts';
import type { LogShard } from '../shard/shard.ts';
import { RoutedShard } from './routed-shard.ts';

export type Position = Parameters<StorageAdapter['wait']>[0][number];
export type WaitOptions = Parameters<StorageAdapter['wait']>[1];

interface Options extends WaitOptions {
  /** Opens the given shards, skipping any that cannot be opened. Calls `onEach` after each attempt. */
  open(logs: readonly ShardLog[], onEach: () => void): Promise<void>;
}

/**
 * Implements {@link StorageAdapter.wait}. Waits locally for the shards that this node owns, and with one request to
 * each other owner for the rest.
 */
export async function waitForAny(
  environment: ShardEnvironment,
  positions: readonly Position[],
  options: Options,
): Promise<void> {
  const local: Position[] = [];
  const byPeer = new Map<Peer, Position[]>();
  for (const position of positions) {
    const { shard } = position;
    const peer = shard instanceof RoutedShard ? shard.peer : undefined;
    const remote = shard instanceof RoutedShard ? shard.there : undefined;
    if (peer === undefined || remote === undefined) {
      local.push(position);
      continue;
    }
    const known = byPeer.get(peer);
    if (known === undefined) byPeer.set(peer, [{ ...position, shard: remote }]);
    else known.push({ ...position, shard: remote });
  }
  if (byPeer.size === 0) return waitLocally(environment, local, options);
  const end = new AbortController();
  const abort = (): void => end.abort();
  options.signal?.addEventListener('abort', abort);
  const until = { ...options, signal: end.signal };
  // any error surfaces when the shard is read
  const waits = [...byPeer].map(([peer, remote]) => peer.wait(remote, until).catch(() => {}));
  if (local.length > 0) waits.push(waitLocally(environment, local, until));
  await Promise.race(waits);
  options.signal?.removeEventListener('abort', abort);
  end.abort();
}

async function waitLocally(
  { clock, deadlines }: ShardEnvironment,
  positions: readonly Position[],
  options: Options,
): Promise<void> {
  // every shard passed here is a LogShard created by core
  const logs = positions.map(({ shard, ...position }) => ({ log: (shard as LogShard).log, ...position }));
  const closed = logs.filter(({ log }) => !log.isOpen);
  const sets = logs.map(({ log }) => log.waiters);
  if (closed.length > 0) {
    // not awaited: a shard whose store hangs must not delay the others
    const opened = new WaitSet();
    sets.push(opened);
    void options.open(
      closed.map(({ log }) => log),
      () => opened.wake(),
    );
  }
  const until = clock.monotonic() + options.maxWaitMs;
  // a wake-up may not concern this reader: a commit after an open transaction does not advance the stable offset
  for (let left = options.maxWaitMs; left > 0 && options.signal?.aborted !== true; left = until - clock.monotonic()) {
    const hasArrived = logs.some(
      ({ log, from, isolation }) =>
        (log.isOpen && (log.endFor(isolation) > from || log.logStart > from)) ||
        (log.deletion ?? log.refusal()) !== undefined,
    );
    if (hasArrived) return;
    await new Waiter(sets, deadlines, left, options.signal).done;
  }
}

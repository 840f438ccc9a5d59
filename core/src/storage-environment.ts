import { combiningMeta } from './meta/combining-meta.ts';
import { AppendFences } from './shard/append-fences.ts';
import { AppendGuards } from './shard/append-guards.ts';
import { ColdReads } from './shard/cold-reads.ts';
import { storageCounters } from './shard/counters.ts';
import { DispatchTurns } from './shard/dispatch-turns.ts';
import { DEFAULT_TUNING, type ShardEnvironment } from './shard/environment.ts';
import { ReaderCache } from './shard/reader-cache.ts';
import { SpaceShortage } from './shard/space-shortage.ts';
import { SnapshotPause } from './snapshot/pause.ts';
import type { StorageOptions } from './storage-options.ts';
import { loopUtilization } from './system.ts';
import { Holds } from './topics/hold.ts';
import { Deadlines } from './wait/deadlines.ts';

/** Creates what all shards of a node share. `own.clock` is the cluster's clock, and `options.clock` the machine's. */
export function shardEnvironment(
  options: StorageOptions,
  own: Pick<
    ShardEnvironment,
    'clock' | 'cluster' | 'signal' | 'lost' | 'damaged' | 'needsRound' | 'mayDelete' | 'hiddenAgeMs' | 'waitUntilListed'
  >,
): ShardEnvironment {
  const { policy: _, tuning, busy = loopUtilization(), ...rest } = options;
  const counters = storageCounters(options.metrics);
  const appending: ShardEnvironment['appending'] = new Set();
  return {
    ...rest,
    ...own,
    tuning: { ...DEFAULT_TUNING, ...tuning },
    deadlines: new Deadlines(own.clock),
    readers: new ReaderCache(),
    coldReads: new ColdReads({
      clock: options.clock,
      busy,
      appendedBytes: counters.appendedBytes,
      held: counters.heldReads,
    }),
    counters,
    pause: new SnapshotPause(options.clock),
    shortage: new SpaceShortage({ engines: options.engines, cluster: own.cluster, clock: options.clock }),
    guards: new AppendGuards(),
    fences: new AppendFences(options.clock, appending),
    holds: new Holds(),
    neighbors: new Map(),
    appending,
    turns: new DispatchTurns(options.clock),
    chainMeta: combiningMeta(options.meta, options.random),
  };
}

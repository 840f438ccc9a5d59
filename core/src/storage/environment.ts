import { combiningMeta } from '../meta/combining-meta.ts';
import { Copier } from '../mirror/copier.ts';
import { originOf } from '../mirror/origin.ts';
import { loopUtilization } from '../runtime/system.ts';
import { Holds } from '../settings/hold.ts';
import { DEFAULT_TUNING, type ShardEnvironment } from '../shard/environment.ts';
import { KeepTime } from '../shard/keep-time.ts';
import type { LogEnvironment } from '../shard/log-parts.ts';
import type { StorageOptions } from '../shard/options.ts';
import { Pins } from '../shard/pins.ts';
import { ColdReads } from '../shard/read/cold-reads.ts';
import { Deadlines } from '../shard/read/deadlines.ts';
import { ReaderCache } from '../shard/read/reader-cache.ts';
import { Readers } from '../shard/readers/readers.ts';
import { SpaceShortage } from '../shard/space-shortage.ts';
import { AppendFences } from '../shard/write/append-fences.ts';
import { AppendGuards } from '../shard/write/append-guards.ts';
import { DispatchTurns } from '../shard/write/dispatch-turns.ts';
import { storageCounters } from './counters.ts';

/** Creates what all shards of a node share. `own.clock` is the cluster's clock, and `options.clock` the machine's. */
export function shardEnvironment(
  options: StorageOptions,
  own: Pick<ShardEnvironment, 'clock' | 'cluster' | 'signal' | 'lost' | 'damaged' | 'pause' | 'tiers'>,
): LogEnvironment {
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
    pins: new Pins(),
    originOf,
    Copier,
    shortage: new SpaceShortage({ engines: options.engines, cluster: own.cluster, clock: options.clock }),
    keepTime: new KeepTime({ ...options, clock: own.clock }),
    guards: new AppendGuards(),
    fences: new AppendFences(options.clock, appending),
    holds: new Holds(),
    durableReaders: new Readers({ ...options, signal: own.signal }),
    neighbors: new Map(),
    appending,
    turns: new DispatchTurns(options.clock),
    chainMeta: combiningMeta(options.meta, options.random),
  };
}

import { archiveStatusOf, registerArchiveMetrics } from '../archive/status.ts';
import type { Shards } from '../cluster/shards.ts';
import type { Loop } from '../runtime/async/loop.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import type { TopicTable } from '../topics/table.ts';

interface MeasuredParts {
  readonly environment: ShardEnvironment;
  readonly table: TopicTable;
  readonly shards: Shards;
  readonly loops: readonly Loop[];
}

/** Registers the gauges of a node's storage layer. */
export function registerStorageGauges({ environment, table, shards, loops }: MeasuredParts): void {
  const { metrics, deadlines, readers, clock } = environment;
  registerArchiveMetrics(
    metrics,
    () => clock.monotonic(),
    () => archiveStatusOf(shards.logs()),
  );
  metrics.gauge('robust_topics', 'Topics', () => [...table.all()].length);
  metrics.gauge('robust_shards_open', 'Shards that are in memory on this node', () => [...shards.logs()].length);
  metrics.gauge(
    'robust_shards_unavailable',
    'Shards that cannot be served',
    () => [...shards.logs()].filter((log) => log.error !== undefined).length,
  );
  metrics.gauge('robust_segment_readers_open', 'Open readers of sealed segments', () => readers.size);
  metrics.gauge('robust_wait_timers', 'Timers held by all waiting reads', () => deadlines.timers);
  metrics.gauge('robust_shard_held_bytes', 'Bytes of appends that are not settled', () =>
    [...shards.logs()].reduce((sum, log) => sum + log.heldBytes, 0),
  );
  metrics.gauge(
    'robust_oldest_transaction_seconds',
    'Age of the oldest open transaction in a shard of this node: readers of committed records wait for it',
    () => {
      const now = clock.wall();
      const ages = [...shards.logs()].map((log) => log.derivedState?.transactions.oldestAgeMs(now) ?? 0);
      return ages.reduce((oldest, age) => Math.max(oldest, age), 0) / 1000;
    },
  );
  for (const loop of loops)
    metrics.gauge(
      'robust_loop_progress_age_seconds',
      'Time since a background loop last finished a round',
      () => loop.sinceProgressMs / 1000,
      {
        loop: loop.name,
      },
    );
}

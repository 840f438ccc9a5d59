import { deletionTime } from '../../runtime/deletion-clock.ts';
import { hasRounds, hasTiers } from '../../settings/tiers.ts';
import type { ShardEnvironment } from '../../shard/environment.ts';
import type { Tiers } from '../../shard/features.ts';
import { segmentLabel } from '../segment-label.ts';
import { type CompactionContext, compactionScopes } from './compaction-scopes.ts';
import { releaseMovedSegments } from './moved-sources.ts';
import { dueMove } from './tiering.ts';

type Context = CompactionContext & Pick<ShardEnvironment, 'meta' | 'clusterId'> & Pick<Tiers, 'needsRound'>;

/** The archive's part in the work of each shard. */
export function archiveHooks(context: Context): Tiers {
  return {
    needsRound: context.needsRound,
    openingMarks: ({ settings }) => ({
      ...(hasRounds(settings) && { firstAppendTs: Math.floor(context.clock.wall()) }),
      ...(hasTiers(settings) && { openedAt: Math.floor(deletionTime(context.clock)) }),
    }),
    label: (log, instance) => segmentLabel(context, log, instance),
    moveOf: (log, row) => dueMove(context, log.topic.settings, row),
    releaseMoved: (log) => releaseMovedSegments(context.meta, log),
    compactionScopes: (log, rows) => compactionScopes(context, log, rows),
  };
}

/** What the restore of a topic brings back, and what it does not. */
import { getTopicHold } from '../../settings/hold.ts';
import { tableSettingsOf } from '../../settings/tables/settings.ts';
import type { TopicRow } from '../../topics/table.ts';
import type { SavedTopic } from '../format.ts';
import type { ShardPlan } from '../restore-plan.ts';
import type { TopicRestore } from './restore-row.ts';

const MAX_NAMED = 10;

export function reportOn(
  saved: SavedTopic,
  row: TopicRow,
  plans: readonly ShardPlan[],
  isSnapshot: boolean,
): Pick<TopicRestore, 'records' | 'bytes' | 'sharedBytes' | 'notes'> {
  const totals = { records: 0, bytes: 0, sharedBytes: 0 };
  const missing: string[] = [];
  for (const [shard, { bounds, parts, absent }] of plans.entries()) {
    for (const { lost, base, end, source, isAdopted, chunks } of parts) {
      if (!lost) totals.records += end - Math.max(base, bounds.logStart);
      totals[isAdopted ? 'sharedBytes' : 'bytes'] += source?.bytes ?? chunks.reduce((sum, one) => sum + one.bytes, 0);
    }
    for (const { base, end } of absent)
      missing.push(`offsets ${base}-${end - 1} of shard ${shard}, which have expired or were erased`);
    for (const { base, end } of parts.filter(({ source }) => isSnapshot && source?.compacted))
      missing.push(`any records that compaction has removed from offsets ${base}-${end - 1} of shard ${shard}`);
    if (bounds.staleSince !== undefined)
      missing.push(
        `offsets from ${bounds.end} of shard ${shard}, ${isSnapshot ? 'which the snapshot could not read' : 'whose owner was down at the deletion'}`,
      );
  }
  const hold = getTopicHold(row.overrides as Parameters<typeof getTopicHold>[0]); // stored annotations contain no null
  const lacks = [
    isSnapshot && 'records and changes from after the snapshot',
    ...missing.slice(0, MAX_NAMED),
    missing.length > MAX_NAMED && `${missing.length - MAX_NAMED} more ranges of offsets`,
    saved.shards.some(({ openFrom }) => openFrom !== undefined) && 'transactions that were open then',
    'other positions. RocketMQ groups that commit offsets start at the first record, and MQTT sessions after the last',
    hold &&
      `the definition of ${hold.name}. Its messages wait until ${row.name === saved.name ? 'it' : `the queue ${row.name}`} is declared`,
    tableSettingsOf(saved.settings) &&
      `its table. To start a new one: robust-server topic alter ${row.name} --table-to STORE`,
    saved.mirror && `its link to the source ${saved.mirror.source}`,
  ];
  return { ...totals, notes: lacks.flatMap((what) => (what ? `Not restored: ${what}.` : [])) };
}

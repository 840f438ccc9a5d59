import type { Topic, TopicSettings } from '@robustmq/core';
import { formatUnit } from '@robustmq/core/internal/cli';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { type DeletingChange, tableSettingsOf } from '@robustmq/core/internal/settings';
import type { AdminContext } from '../../admin/context.ts';
import { pluralize } from '../cost/format.ts';
import { tablesOf, tablesOfTopic } from './table-lookup.ts';

const LAG_TIMEOUT_MS = 2000;

/** Says what these changes cost the topic's tables. */
export async function tableLosses(
  context: AdminContext,
  topic: Topic,
  after: TopicSettings,
  changes: readonly DeletingChange[],
): Promise<string[]> {
  const [tables, next, lines] = [tablesOfTopic(context, topic), tableSettingsOf(after), [] as string[]];
  const takes = new Set(changes.map((change) => change.takes));
  if (next && takes.has('rows') && tables.some(({ store }) => store === next.to))
    lines.push(
      `If the table has rows whose day ended over ${formatUnit('ms', next.retention)} ago, this deletes them. No snapshot has the table.`,
    );
  const active = tables.find(({ state }) => state === 'active');
  const lag = active && takes.has('uncopied') ? await lagOf(context, active.id) : 0;
  if (lag !== 0)
    lines.push(
      `The table ${lag === undefined ? 'may lack records' : `lacks up to ${pluralize(lag, 'record')}`}, which the topic then no longer keeps for it.`,
    );
  return lines;
}

async function lagOf(context: AdminContext, tableId: string): Promise<number | undefined> {
  const lag = Promise.resolve(tablesOf(context)?.lag(tableId)).catch(() => undefined);
  return (await settlesWithin(context.clock, LAG_TIMEOUT_MS, lag)) ? await lag : undefined;
}

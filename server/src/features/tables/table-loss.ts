import type { Topic, TopicSettings } from '@robustmq/core';
import { tableSettingsOf } from '@robustmq/core/internal';
import { formatUnit } from '@robustmq/core/internal/cli';
import type { AdminContext } from '../../admin/context.ts';
import type { OutsideLoss } from '../topics/topic-extension.ts';
import { tablesOfTopic } from './table-lookup.ts';

/** The retention applies only to the table that is written, so a kept table meets it when the topic returns to it. */
export function tableLoss(context: AdminContext, topic: Topic, after: TopicSettings): OutsideLoss | undefined {
  const [before, next] = [tableSettingsOf(topic.settings), tableSettingsOf(after)];
  if (next === undefined || next.retention < 0) return undefined;
  if (before?.to === next.to && before.retention >= 0 && before.retention <= next.retention) return undefined;
  if (!tablesOfTopic(context, topic).some(({ store }) => store === next.to)) return undefined;
  const [was, now] = [formatUnit('ms', topic.settings.table?.retention ?? -1), formatUnit('ms', next.retention)];
  const wasOwn = topic.origins['table.retention'] === 'topic';
  return {
    changes: was === now ? [] : [{ setting: 'table.retention', was, now, wasOwn }],
    line: `If the table has rows whose day ended over ${now} ago, this deletes them. No snapshot has the table.`,
  };
}

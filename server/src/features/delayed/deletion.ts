/** The part of delayed messages in the deletion of a topic. */
import { DelayedMessages } from '@robustmq/broker-common/internal/delayed';
import type { Topic } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { AdminContext } from '../../admin/context.ts';
import { pluralize } from '../cost/format.ts';
import type { DeletionLoss } from '../topics/topic-extension.ts';

const COUNT_TIMEOUT_MS = 2000;
const NO_RESTORE = '`topic restore` does not bring delayed messages back. Only a restore of the whole cluster can.';

export async function delayedLoss({ clock, services }: AdminContext, topic: Topic): Promise<DeletionLoss | undefined> {
  const ended = new AbortController();
  const counting = services.get(DelayedMessages).countFor(topic, ended.signal);
  const isCounted = await settlesWithin(clock, COUNT_TIMEOUT_MS, counting).catch(() => false);
  ended.abort();
  if (!isCounted) return { lines: ['Could not count the delayed messages that go with it.', NO_RESTORE] };
  const records = await counting;
  if (records === 0) return undefined;
  return { records, lines: [`This deletes ${pluralize(records, 'delayed message')}.`, NO_RESTORE] };
}

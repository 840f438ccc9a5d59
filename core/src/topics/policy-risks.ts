/**
 * Rules and defaults also apply to existing topics. This finds policy changes that would make such a topic lose records
 * or durability as a side effect.
 */
import type { Topic } from '../adapter.ts';
import { RobustError } from '../errors.ts';
import type { EngineInstance } from '../storage-options.ts';
import type { TopicPolicy } from './policy.ts';
import { type TopicRow, topicOf } from './table.ts';
import { tableSettingsOf } from './table-settings.ts';
import { weakerStorage } from './validate.ts';

/** The maximum number of topics listed in a message. */
const MAX_LISTED_TOPICS = 5;

/** @throws RULES_RISK_DATA */
export function refuseRiskyPolicy(
  rows: Iterable<TopicRow>,
  change: { readonly from: TopicPolicy; readonly to: TopicPolicy },
  engines: ReadonlyMap<string, EngineInstance>,
): void {
  const risks: string[] = [];
  for (const row of rows) {
    const [before, after] = [topicOf(row, change.from), topicOf(row, change.to)];
    const risk = weakerStorage(before.settings, after.settings, engines) ?? lostProtection(before, after);
    if (risk !== undefined) risks.push(`${row.name} (${risk})`);
  }
  if (risks.length === 0) return;
  const more = risks.length > MAX_LISTED_TOPICS ? ` and ${risks.length - MAX_LISTED_TOPICS} more` : '';
  const named = `${risks.slice(0, MAX_LISTED_TOPICS).join(', ')}${more}`;
  throw new RobustError('RULES_RISK_DATA', `the new rules put records of existing topics at risk: ${named}`, {
    hint: 'Correct the rules, or change these topics first with `robust-server topic alter`. In a cluster, `cluster rules --apply --accept-data-loss` applies the rules as they are',
  });
}

/**
 * Describes how the topic would lose records by falling back to a default, if it would. A limit that is written in a
 * rule, or changed in the defaults, counts as intentional. A limit that applies only because a rule was removed, or is
 * no longer the first match, does not.
 */
function lostProtection(before: Topic, after: Topic): string | undefined {
  const fellBack = (path: string): boolean => before.origins[path] !== 'default' && after.origins[path] === 'default';
  const text = (path: string, from: unknown, to: unknown): string =>
    `${path} would fall back from ${from} in ${before.origins[path]} to the default ${to}`;
  const [was, now] = [before.settings, after.settings];
  const limits = [
    ['retention.ms', was.retention.ms, now.retention.ms, now.cleanup !== 'compact'],
    ['retention.bytes', was.retention.bytes, now.retention.bytes, now.cleanup !== 'compact'],
    ['messageTtlMs', was.messageTtlMs ?? -1, now.messageTtlMs ?? -1, true],
    ['table.retention', was.table?.retention ?? -1, now.table?.retention ?? -1, tableSettingsOf(now) !== undefined],
  ] as const;
  for (const [path, from, to, applies] of limits)
    if (applies && fellBack(path) && to >= 0 && (from < 0 || to < from)) return text(path, from, to);
  const removesMore = now.cleanup.split(',').some((kind) => !was.cleanup.includes(kind));
  return fellBack('cleanup') && removesMore ? text('cleanup', was.cleanup, now.cleanup) : undefined;
}

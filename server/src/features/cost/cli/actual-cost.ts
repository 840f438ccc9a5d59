/** `cost` on a running node or cluster. */

import { RobustError } from '@robustmq/core/internal/cli';
import { TOPICS, USAGE } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { type Call, printResult, printWarnings, warnIfIncomplete } from '../../../cli/command.ts';
import { roughSize } from '../../../cli/progress.ts';
import type { TopicCostJson } from '../cost-routes.ts';
import type { TopicUsageJson } from '../topic-usage.ts';
import type { UsageJson } from '../usage-routes.ts';
import { forecastText, storedText, trafficText } from './cost-text.ts';

/** The largest page that the Admin API returns. */
const PAGE_TOPICS = 100;
const NO_RATE =
  'The write rate cannot be measured, which needs a topic that is not compacted and has records after a segment sealed over a minute ago';

export async function printCostOfTopics(call: Call): Promise<number> {
  const client = new AdminClient(call);
  const topics: TopicUsageJson[] = [];
  const silent = new Set<number>();
  let first: UsageJson | undefined;
  for (let skip = 0, total = 1; skip < total; skip += PAGE_TOPICS) {
    const query = `internal&skip=${skip}&limit=${PAGE_TOPICS}${skip === 0 ? '&keptTables&deleted&traffic' : ''}`;
    const page = await client.json<UsageJson>('GET', `${USAGE}?${query}`);
    topics.push(...page.topics);
    for (const node of page.silent ?? []) silent.add(node);
    first ??= page;
    total = page.total;
  }
  warnIfIncomplete(call, silent.size === 0 ? undefined : [...silent]);
  const { keptTables, deleted, kept, backup, traffic, warnings = [] } = first ?? {};
  printWarnings(call, warnings);
  return printResult(
    call,
    { topics, keptTables, deleted, kept, backup, traffic },
    () => storedText(topics, keptTables, deleted, backup) + keptText(kept) + (traffic ? trafficText(traffic) : ''),
  );
}

/** @throws USAGE if there are settings to compare, but no write rate */
export async function printCostOfTopic(
  call: Call,
  name: string,
  { settings, bytesPerSecond }: { readonly settings: object; readonly bytesPerSecond: number | undefined },
): Promise<number> {
  const query = new URLSearchParams({ forecast: '' });
  if (Object.keys(settings).length > 0) query.set('settings', JSON.stringify(settings));
  if (bytesPerSecond !== undefined) query.set('load', String(bytesPerSecond));
  const cost = await new AdminClient(call).json<TopicCostJson>('GET', `${costPath(name)}?${query}`);
  const { forecast, silent } = cost;
  warnIfIncomplete(call, silent);
  if (forecast === undefined && query.has('settings'))
    throw new RobustError('USAGE', `the write rate of ${name} is unknown`, { hint: `${NO_RATE}. Pass --load 2MiB/s` });
  printWarnings(call, (forecast?.proposed ?? forecast?.current)?.warnings ?? []);
  const outlook = forecast === undefined ? `${NO_RATE}. For a forecast, pass --load.\n` : forecastText(forecast);
  return printResult(call, cost, () => `${storedText([cost])}\n${outlook}`);
}

/** For `topic describe`, which must also work while the sizes cannot be read. */
export async function costIfAvailable(call: Call, name: string): Promise<TopicCostJson | undefined> {
  try {
    const cost = await new AdminClient(call).json<TopicCostJson>('GET', costPath(name));
    warnIfIncomplete(call, cost.silent);
    return cost;
  } catch (error) {
    if (!(error instanceof RobustError)) throw error;
    printWarnings(call, [`the cost of the topic is not available: ${error.message}`]);
    return undefined;
  }
}

function keptText(kept: UsageJson['kept'] = []): string {
  const line = ({ instance, bytes }: (typeof kept)[number]): string =>
    `Of the deleted records, ${instance} keeps ${roughSize(bytes)} for scheduled snapshots.\n`;
  return kept.map(line).join('');
}

function costPath(name: string): string {
  return `${TOPICS}/${encodeURIComponent(name)}/cost`;
}

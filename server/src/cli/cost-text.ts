/** Formats the actual and the forecast cost of topics on a running cluster. */
import { formatUnit } from '@robustmq/core/internal/cli';
import type { TopicForecastJson } from '../admin/topic-forecast.ts';
import type { TierUsageJson, TopicUsageJson } from '../admin/topic-usage.ts';
import { formatMoney, roughDuration } from '../cost/format.ts';
import type { PolicyForecast } from '../cost/policy.ts';
import type { TableForecast } from '../cost/table-cost.ts';
import { table } from './table.ts';

export function storedText(topics: readonly TopicUsageJson[]): string {
  const rows = topics.flatMap((topic) =>
    [...topic.stored, ...(topic.tables ?? [])].map((tier) => [
      topic.name,
      tier.instance,
      topic.stored.includes(tier) ? roleOf(tier, topic) : 'table',
      tier.bytes,
      tier.perMonth === undefined ? 'not priced' : formatMoney(tier.perMonth),
    ]),
  );
  if (rows.length === 0) return 'No records are stored.\n';
  const total = topics.reduce((sum, { perMonth }) => sum + perMonth, 0);
  const requests = topics.reduce((sum, { requestCost }) => sum + requestCost, 0);
  const requestText = requests > 0 ? `Requests have cost $${formatMoney(requests)} since the nodes started.\n` : '';
  return `${table(['TOPIC', 'STORED ON', 'TIER', 'BYTES', 'STORAGE $/MONTH'], rows)}Storage costs $${formatMoney(total)} a month.\n${requestText}`;
}

export function forecastText({ bytesPerSecond, current, proposed, savingPerMonth = 0 }: TopicForecastJson): string {
  const rows = [...policyRows('current', current), ...(proposed ? policyRows('proposed', proposed) : [])];
  const difference = `$${formatMoney(Math.abs(savingPerMonth))} a month`;
  return [
    `Forecast for ${formatUnit('bytes', Math.ceil(bytesPerSecond))}/s, once retention applies:\n`,
    table(['SETTINGS', 'ENGINE', 'AGE', 'GIB', 'REQUESTS $/MONTH', 'STORAGE $/MONTH'], rows),
    `The current settings cost $${formatMoney(current.perMonth)} a month.\n`,
    proposed === undefined
      ? ''
      : `The proposed settings cost $${formatMoney(proposed.perMonth)}, which ${savingPerMonth < 0 ? 'adds' : 'saves'} ${difference}.\n`,
  ].join('');
}

function roleOf({ instance, afterMs }: TierUsageJson, { engine }: TopicUsageJson): string {
  if (afterMs !== undefined) return `after ${formatUnit('ms', afterMs)}`;
  return instance === engine ? 'engine' : 'former';
}

function policyRows(label: string, policy: PolicyForecast): string[][] {
  const rows = policy.tiers.map(({ instance, fromMs, toMs, forecast, holdsOnlyMs }) => {
    const short = holdsOnlyMs === undefined ? '' : ` (holds only ${roughDuration(holdsOnlyMs)})`;
    const figures =
      forecast === undefined
        ? ['', 'not priced', 'not priced']
        : [
            (forecast.storedBytes / 2 ** 30).toFixed(1),
            formatMoney(forecast.requestsPerMonth),
            formatMoney(forecast.storagePerMonth),
          ];
    return [label, instance, `${formatUnit('ms', fromMs)} to ${formatUnit('ms', toMs)}${short}`, ...figures];
  });
  return policy.table === undefined ? rows : [...rows, [label, ...tableCells(policy.table)]];
}

function tableCells({ store, retentionMs, storedBytes, requestsPerMonth, storagePerMonth }: TableForecast): string[] {
  const costs = [requestsPerMonth, storagePerMonth].map((cost) =>
    cost === undefined ? 'not priced' : formatMoney(cost),
  );
  return [`${store} (table)`, `up to ${roughDuration(retentionMs)}`, (storedBytes / 2 ** 30).toFixed(1), ...costs];
}

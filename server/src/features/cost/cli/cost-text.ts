/** Formats the actual and the forecast cost of topics on a running cluster. */
import { formatUnit } from '@robustmq/core/internal/cli';
import { table } from '../../../cli/table.ts';
import type { BackupCost } from '../../snapshots/backup-cost.ts';
import type { TableForecast, TableUsageJson, WithTableForecast } from '../../tables/table-cost.ts';
import type { TrafficJson } from '../counted-traffic.ts';
import { formatMoney, roughDuration, unpricedNote } from '../format.ts';
import type { PolicyForecast } from '../policy.ts';
import type { StoredCost } from '../prices.ts';
import type { TopicForecastJson } from '../topic-forecast.ts';
import type { TierUsageJson, TopicUsageJson } from '../topic-usage.ts';

export function storedText(
  topics: readonly (TopicUsageJson & TableUsageJson)[],
  keptTables: readonly StoredCost[] = [],
  deleted: readonly StoredCost[] = [],
  backup?: BackupCost,
): string {
  const costs = [
    ...topics.flatMap((topic) => [
      ...topic.stored.map((cost) => ({ ...cost, name: topic.name, tier: roleOf(cost, topic) })),
      ...(topic.tables ?? []).map((cost) => ({ ...cost, name: topic.name, tier: 'table' })),
    ]),
    ...keptTables.map((cost) => ({ ...cost, name: '(deleted topics)', tier: 'table' })),
    ...deleted.map((cost) => ({ ...cost, name: '(deleted records)', tier: 'not erased yet' })),
    ...(backup ? [{ ...backup, name: '(backup)', tier: 'newest snapshot' }] : []),
  ];
  if (costs.length === 0) return 'No records are stored.\n';
  const rows = costs.map(({ name, instance, tier, bytes, perMonth }) => [
    name,
    instance,
    tier,
    bytes,
    priceText(perMonth),
  ]);
  const total = costs.reduce((sum, { perMonth = 0 }) => sum + perMonth, 0);
  const unpriced = unpricedNote(costs.map(({ perMonth }) => perMonth));
  const requests = topics.reduce((sum, { requestCost }) => sum + requestCost, 0);
  const requestText = requests > 0 ? `Requests have cost $${formatMoney(requests)} since the nodes started.\n` : '';
  const backupText = backup?.requestsPerMonth
    ? `The backup's requests add about $${formatMoney(backup.requestsPerMonth)} a month. For its older snapshots and the uploads of a load, see cost --load.\n`
    : '';
  return `${table(['TOPIC', 'STORED ON', 'TIER', 'BYTES', 'STORAGE $/MONTH'], rows)}Storage costs $${formatMoney(total)} a month${unpriced}.\n${requestText}${backupText}`;
}

export function trafficText({ crossZoneBytes, unknownZoneBytes, cost, perMonth, uncounted }: TrafficJson): string {
  const gib = (bytes: number): string => `${(bytes / 2 ** 30).toFixed(2)} GiB`;
  return [
    crossZoneBytes > 0
      ? `The nodes have sent ${gib(crossZoneBytes)} between zones since they started: $${formatMoney(cost)}, or $${formatMoney(perMonth)} a month at that rate. Clients' traffic is not counted.\n`
      : '',
    unknownZoneBytes > 0 ? `${gib(unknownZoneBytes)} between nodes is not priced: set node.zone on every node.\n` : '',
    uncounted === undefined ? '' : `These nodes did not report their traffic: ${uncounted.join(', ')}.\n`,
  ].join('');
}

/** `perMonth` is the cost of the producers, and also of each consumer group. */
export function clientTrafficText(perMonth: number): string {
  if (perMonth === 0) return '';
  const money = `$${formatMoney(perMonth)}`;
  return [
    `Clients' traffic between zones is assumed: ${money} a month for producers, and ${money} for each consumer group.\n`,
    'A Kafka group with consumers in every zone avoids its part with client.rack; classic groups also need brokers.kafka.replicasInLeaderZone.\n',
  ].join('');
}

export function forecastText(forecast: TopicForecastJson): string {
  const { bytesPerSecond, current, proposed, savingPerMonth = 0, assumedClientsPerMonth = 0 } = forecast;
  const rows = [...policyRows('current', current), ...(proposed ? policyRows('proposed', proposed) : [])];
  const difference = `$${formatMoney(Math.abs(savingPerMonth))} a month`;
  return [
    `Forecast for ${formatUnit('bytes', Math.ceil(bytesPerSecond))}/s, once retention applies:\n`,
    table(['SETTINGS', 'ENGINE', 'AGE', 'GIB', 'REQUESTS $/MONTH', 'STORAGE $/MONTH'], rows),
    `The current settings cost $${formatMoney(current.perMonth)} a month${replicationNote(current)}${unpricedNoteOf(current)}.\n`,
    proposed === undefined
      ? ''
      : `The proposed settings cost $${formatMoney(proposed.perMonth)}${replicationNote(proposed)}, which ${savingPerMonth < 0 ? 'adds' : 'saves'} ${difference}${unpricedNoteOf(proposed)}.\n`,
    trimsText(proposed ?? current),
    clientTrafficText(assumedClientsPerMonth),
  ].join('');
}

export function trimsText({ trims }: PolicyForecast): string {
  if (trims === undefined) return '';
  return `DeleteRecords, or a mirror that follows its source's log start, adds up to $${formatMoney(trims.maxPerMonth)} a month for rewrites on ${trims.instance}. A longer storage.eraseWithinMs lowers that.\n`;
}

function roleOf({ instance, afterMs }: TierUsageJson, { engine }: TopicUsageJson): string {
  if (afterMs !== undefined) return `after ${formatUnit('ms', afterMs)}`;
  return instance === engine ? 'engine' : 'former';
}

function priceText(cost: number | undefined): string {
  return cost === undefined ? 'not priced' : formatMoney(cost);
}

function replicationNote({ tiers }: PolicyForecast): string {
  const perMonth = tiers.reduce((sum, { replicationPerMonth = 0 }) => sum + replicationPerMonth, 0);
  return perMonth > 0 ? ` (including $${formatMoney(perMonth)} for replication between zones)` : '';
}

function unpricedNoteOf(policy: PolicyForecast & WithTableForecast): string {
  const parts = [...policy.tiers.map(({ forecast }) => forecast), ...(policy.table ? [policy.table] : [])];
  return unpricedNote(parts.map((part) => part?.storagePerMonth));
}

function policyRows(label: string, policy: PolicyForecast & WithTableForecast): string[][] {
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
  const costs = [requestsPerMonth, storagePerMonth].map(priceText);
  return [`${store} (table)`, `up to ${roughDuration(retentionMs)}`, (storedBytes / 2 ** 30).toFixed(1), ...costs];
}

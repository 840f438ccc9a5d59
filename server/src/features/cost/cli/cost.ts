import { systemClock } from '@robustmq/core';
import { missingUnit } from '@robustmq/core/internal/cli';
import type { Config } from '@robustmq/core/internal/config';
import { formatUnit, parseUnit } from '@robustmq/core/internal/runtime';
import { resolveSettings } from '@robustmq/core/internal/settings';
import { erasureDelayMs } from '@robustmq/core/internal/shard';
import {
  ADMIN_FLAG,
  type Call,
  CONFIG_FLAGS,
  type Command,
  type Flag,
  JSON_FLAG,
  printResult,
  printWarnings,
} from '../../../cli/command.ts';
import { configure } from '../../../cli/configure.ts';
import { usage } from '../../../cli/parse.ts';
import { table } from '../../../cli/table.ts';
import { TABLES } from '../../../memory/pool-settings.ts';
import { journalOf, wantsJournal, withJournal } from '../../../node/journal.ts';
import { memoryPlanOf } from '../../../node/memory-plan-of.ts';
import { type BackupCost, forecastBackup } from '../../snapshots/backup-cost.ts';
import { forecastTable, type TableForecast } from '../../tables/table-cost.ts';
import { SETTING_FLAGS, settingsOf } from '../../topics/cli/setting-flags.ts';
import { formatCount, formatMoney, pluralize, roughDuration, unpricedNote } from '../format.ts';
import {
  forecasterOf,
  forecastInstance,
  forecastPolicy,
  type InstanceForecast,
  type Load,
  monthlyCostOf,
  type PolicyForecast,
  pricedRetentionMs,
  type TierForecast,
} from '../policy.ts';
import { priceCaveats } from '../prices.ts';
import { zonePriceOf } from '../traffic.ts';
import { printCostOfTopic, printCostOfTopics } from './actual-cost.ts';
import { compare, comparisonText, USUAL_CLUSTER } from './comparison.ts';
import { trimsText } from './cost-text.ts';

const MAX_COUNT = 1_000_000;
/** The schema's default; a loaded configuration always has a value. */
const MANIFEST_INTERVAL_MS = 60_000;

/** Flags that only a forecast from the configuration uses. */
const FORECAST_FLAGS: Readonly<Record<string, Flag>> = {
  ...CONFIG_FLAGS,
  nodes: {
    value: 'N',
    help: "Nodes that share the load (default: 1; for a cluster's configuration, those of meta.addrs, or 3)",
  },
  zones: { value: 'N', help: 'Availability zones of the nodes and clients (default: one per node, at most 3)' },
  readers: { value: 'N', help: 'Consumer groups that each read the whole load (default 1)' },
  topics: { value: 'N', help: 'Number of single-shard topics that share the load (default: one per node)' },
  topic: {
    value: 'NAME',
    help: 'Use the settings that a topic of this name would have (default: the topic defaults)',
  },
  record: { value: 'SIZE', help: 'Size of a record (default 1KiB)' },
};

/** The flags of `topic alter` that change what a topic costs. `--retention` is listed separately. */
const POLICY_FLAGS: Readonly<Record<string, Flag>> = Object.fromEntries(
  Object.entries(SETTING_FLAGS).filter(
    ([name, { path }]) =>
      name !== 'retention' &&
      name !== 'table-schema' &&
      ['engine', 'retention', 'segment', 'archive', 'table'].includes(path[0] ?? ''),
  ),
);

/** The forecast for a topic that has an archive. The other fields repeat the first two of `tiers`. */
interface TieredForecast extends PolicyForecast {
  readonly topic: string | undefined;
  readonly localMs: number;
  readonly local: InstanceForecast;
  readonly archiveAfterMs: number;
  readonly archive: InstanceForecast;
}

export const cost: Command = {
  name: 'cost',
  summary: 'Show what topics cost by tier, or forecast what a load costs',
  operands: '[TOPIC]',
  flags: {
    load: { value: 'RATE', help: 'Total write throughput, such as 2MiB/s' },
    retention: {
      value: 'TIME',
      help: 'How long records are kept (default: retention.ms of the topic); never is priced as one year',
    },
    ...FORECAST_FLAGS,
    ...ADMIN_FLAG,
    ...POLICY_FLAGS,
    json: JSON_FLAG,
  },
  notes: [
    'Without arguments, shows the bytes and cost of every topic of a running cluster. With TOPIC, also forecasts that topic, and compares it with the settings given as flags; nothing is changed. With --load and no TOPIC, forecasts from the configuration and needs no node; it ends with a comparison of the journal, the journal with an archive, and a bucket.',
    "The forecast models each engine's behavior at the prices in its settings (by default AWS list prices). It excludes retries, failovers, consumers' requests to stores and the machines.",
  ],
  async run(call) {
    const [name] = call.operands;
    const given = (flags: object): string | undefined => Object.keys(flags).find((flag) => call.flags.has(flag));
    const [forecastFlag, policyFlag] = [given(FORECAST_FLAGS), given(POLICY_FLAGS)];
    if (name !== undefined) {
      if (forecastFlag !== undefined) throw usage(cost, `--${forecastFlag} can't be used with a TOPIC`);
      const bytesPerSecond = call.flags.has('load') ? rateFlag(call) : undefined;
      return await printCostOfTopic(call, name, { settings: settingsOf(call, cost), bytesPerSecond });
    }
    if (policyFlag !== undefined)
      throw usage(cost, `--${policyFlag} needs a TOPIC`, 'Without a running node, change the settings with --set.');
    const isForecast = forecastFlag !== undefined || call.flags.has('load') || call.flags.has('retention');
    if (isForecast && call.flags.has('admin')) throw usage(cost, 'a forecast with --admin needs a TOPIC');
    return await (isForecast ? printForecast(call) : printCostOfTopics(call));
  },
};

async function printForecast(call: Call): Promise<number> {
  const given = await configure(call);
  const cluster = clusterOf(call, given);
  const hasJournal = wantsJournal(given) && (cluster.nodes > 1 || isOfCluster(given));
  const config = hasJournal ? withJournal(given, await journalOf(given)) : given;
  const topics = countFlag(call, 'topics', cluster.nodes);
  const readers = countFlag(call, 'readers', 1, 0);
  const name = call.flags.get('topic');
  const rules = name === undefined ? [] : config.policy.rules;
  const { settings } = resolveSettings(name ?? '', {}, { ...config.policy, rules });
  const { segment, retention, archive, engineSettings } = settings;
  const load: Load = {
    nodes: Math.min(cluster.nodes, topics),
    cluster,
    perGbBetweenZones: zonePriceOf(config),
    topics,
    bytesPerSecond: rateFlag(call),
    recordBytes: sizeFlag(call),
    segmentBytes: segment.bytes,
    retentionMs: retentionFlag(call, retention.ms),
    manifestIntervalMs: config.storage.manifestIntervalMs ?? MANIFEST_INTERVAL_MS,
  };
  const lines = config.engines.flatMap((engine) => [
    forecastInstance(engine, {
      ...load,
      segmentMs: segment.ms,
      archived: false,
      ...(engine.name === settings.engine && { engineSettings }),
    }),
    // only engines with `openArchive` are archive targets
    ...(engine.definition.openArchive === undefined
      ? []
      : [forecastInstance(engine, { ...load, segmentMs: Math.min(segment.ms, archive.after), archived: true })]),
  ]);
  const withTrims = { ...load, erasureDelayMs: erasureDelayMs(config.storage) };
  const policy = await forecastPolicy(forecasterOf(config.engines, systemClock), settings, withTrims);
  const tiered = tieredForecast(name, policy);
  printWarnings(call, [...new Set([...policy.warnings, ...priceCaveats(config.engines)])]);
  const memoryBytes = (await memoryPlanOf(config)).sectionBytes(TABLES);
  const tables = forecastTable(config.engines, settings, { ...load, tables: load.topics, memoryBytes });
  const comparison = await compare(call, config, { settings, load, readers });
  const backup = forecastBackup(config, settings, policy, load);
  const result = { load, kept: tiered, trims: policy.trims, forecasts: lines, table: tables, backup, comparison };
  return printResult(
    call,
    result,
    () =>
      textOf(load, tiered, lines) +
      trimsText(policy) +
      (tables ? tablesText(tables) : '') +
      (backup ? backupText(backup) : '') +
      (comparison ? comparisonText(comparison) : ''),
  );
}

function clusterOf(call: Call, config: Config): NonNullable<Load['cluster']> {
  const configured = config.meta.addrs?.length || (isOfCluster(config) ? USUAL_CLUSTER.nodes : 1);
  const nodes = countFlag(call, 'nodes', Math.max(configured, countFlag(call, 'zones', 1)));
  const zones = countFlag(call, 'zones', Math.min(nodes, USUAL_CLUSTER.zones));
  if (zones > nodes) throw usage(cost, `${pluralize(nodes, 'node')} can't be in ${zones} zones`, 'Raise --nodes.');
  return { nodes, zones };
}

function isOfCluster({ meta: { use, addrs = [], seeds = [] } }: Config): boolean {
  return use !== 'level' || addrs.length + seeds.length > 0;
}

function tablesText(forecast: TableForecast): string {
  const { store, putsPerHour, getsPerHour, storedBytes, retentionMs, requestsPerMonth, storagePerMonth = 0 } = forecast;
  const size = `${(storedBytes / 2 ** 30).toFixed(1)} GiB for ${roughDuration(retentionMs)}`;
  if (requestsPerMonth === undefined) return `Tables in ${store} add ${size}, not priced.\n`;
  const requests = `${formatCount(putsPerHour)} PUT/h and ${formatCount(getsPerHour)} GET/h`;
  return `Tables in ${store} add $${formatMoney(requestsPerMonth)} a month for ${requests}, and $${formatMoney(storagePerMonth)} to store ${size}.\n`;
}

function backupText({ instance, bytes, perMonth = 0, requestsPerMonth }: BackupCost): string {
  const size = `${(bytes / 2 ** 30).toFixed(1)} GiB`;
  if (requestsPerMonth === undefined) return `The backup in ${instance} adds ${size}, not priced.\n`;
  return `The backup in ${instance} adds $${formatMoney(requestsPerMonth)} a month for requests, and $${formatMoney(perMonth)} to store ${size}.\n`;
}

/** @returns undefined if archiving is off, or no data gets old enough to be archived */
function tieredForecast(topic: string | undefined, policy: PolicyForecast): TieredForecast | undefined {
  const [local, archive] = policy.tiers;
  if (local === undefined || archive === undefined) return undefined;
  return { topic, localMs: local.toMs, local, archiveAfterMs: archive.fromMs, archive, ...policy };
}

function textOf(load: Load, tiered: TieredForecast | undefined, lines: readonly InstanceForecast[]): string {
  const { topics, bytesPerSecond, retentionMs } = load;
  const { nodes } = load.cluster ?? load;
  const loadText = `${pluralize(nodes, 'node')}, ${pluralize(topics, 'topic')}, ${formatUnit('bytes', bytesPerSecond)}/s`;
  const alone = lines.flatMap((line) => {
    const { instance, how, forecast, holdsOnlyMs } = line;
    if (forecast === undefined) return [];
    const { putsPerHour, isThrottled, perGbRead = 0, leastMs = 0 } = forecast;
    const read = perGbRead > 0 ? `, plus $${perGbRead.toFixed(3)} per GiB read` : '';
    const minimumBillingText = leastMs > retentionMs ? `, since it bills a minimum of ${roughDuration(leastMs)}` : '';
    const wait = isThrottled ? '; its requestBudget is too low, so writers will be throttled' : '';
    const short = holdsOnlyMs === undefined ? '' : `; it holds only the newest ${roughDuration(holdsOnlyMs)}`;
    return [
      `${instance}, ${how}: ${loadText}: ${formatCount(putsPerHour)} PUT/h, $${formatMoney(monthlyCostOf([line]))} a month${minimumBillingText}${read}${wait}${short}\n`,
    ];
  });
  const rows = [
    ...(tiered?.tiers ?? []).map((tier, at) => rowOf(tier, agesOf(tier, at), tier.toMs - tier.fromMs)),
    ...lines.map((line) => rowOf(line, line.how, retentionMs)),
  ];
  return [
    ...(tiered === undefined ? [] : [tieredText(tiered, loadText)]),
    ...alone,
    '\n',
    table(
      [
        'ENGINE',
        'USE',
        'HOLDS',
        'PUT/H',
        'GET/H',
        'REQUESTS $/MONTH',
        'STORAGE $/MONTH',
        'REPLICATION $/MONTH',
        'TOTAL $/MONTH',
        'FOR',
      ],
      rows,
    ),
    `\nRetention: ${retentionMs < 0 ? 'unlimited, priced as one year' : formatUnit('ms', retentionMs)}. These totals exclude clients' traffic, consumers' requests to stores, retries, failovers and the machines.\n`,
  ].join('');
}

/** Formats the cost of the configured tiers. It is printed before the cost of keeping all data on a single engine. */
function tieredText({ topic, tiers, perMonth }: TieredForecast, loadText: string): string {
  const parts = tiers.map((tier, at) => {
    const price = tier.forecast === undefined ? 'not priced' : `$${formatMoney(monthlyCostOf([tier]))}`;
    const short = tier.holdsOnlyMs === undefined ? '' : ` (which holds only ${roughDuration(tier.holdsOnlyMs)})`;
    const where = at === 0 ? `the ${agesOf(tier, at)} on` : `data ${agesOf(tier, at)} in`;
    return `${where} ${tier.instance}${short} ${price}`;
  });
  const unpriced = unpricedNote(tiers.map(({ forecast }) => forecast?.storagePerMonth));
  const isThrottled = tiers.some(({ forecast }) => forecast?.isThrottled === true);
  return [
    `As configured for ${topic === undefined ? 'topics that match no rule' : `topic ${topic}`}: ${loadText}: $${formatMoney(perMonth)} a month${unpriced}: `,
    parts.join(', '),
    isThrottled ? '; a requestBudget is too low, so work will be throttled' : '',
    '\nIf all of it were on one engine:\n',
  ].join('');
}

function agesOf({ fromMs, toMs }: TierForecast, index: number): string {
  return index === 0 ? `newest ${formatUnit('ms', toMs)}` : `older than ${formatUnit('ms', fromMs)}`;
}

function rowOf(line: InstanceForecast, holds: string | undefined, retentionMs: number): string[] {
  const { instance, use, forecast, holdsOnlyMs, replicationPerMonth = 0 } = line;
  if (forecast === undefined) return [instance, use, holds ?? '', '0', '0', '0.00', 'no price', '', 'not priced', ''];
  return [
    instance,
    use,
    holds ?? '',
    formatCount(forecast.putsPerHour),
    formatCount(forecast.getsPerHour),
    formatMoney(forecast.requestsPerMonth),
    `${formatMoney(forecast.storagePerMonth)} (${(forecast.storedBytes / 2 ** 30).toFixed(1)} GiB)`,
    formatMoney(replicationPerMonth),
    formatMoney(monthlyCostOf([line])),
    holdsOnlyMs === undefined ? roughDuration(retentionMs) : `${roughDuration(holdsOnlyMs)} only`,
  ];
}

function countFlag(call: Call, name: string, fallback: number, min = 1): number {
  const text = call.flags.get(name) ?? `${fallback}`;
  const count = Number(text);
  if (!/^[0-9]+$/.test(text) || count < min || count > MAX_COUNT)
    throw usage(cost, `--${name} can't be ${JSON.stringify(text)}`, `Use a whole number from ${min} to ${MAX_COUNT}.`);
  return count;
}

function rateFlag(call: Call): number {
  const text = call.flags.get('load');
  if (text === undefined) throw usage(cost, 'cost needs --load', 'For example: --load 2MiB/s.');
  const bytes = parseUnit('bytes', text.replace(/\/s$/, ''), 'loadBytes');
  if (bytes === undefined || bytes < 1)
    throw usage(cost, `--load can't be ${JSON.stringify(text)}`, 'For example: 2MiB/s.');
  return bytes;
}

function sizeFlag(call: Call): number {
  const text = call.flags.get('record') ?? '1KiB';
  const bytes = parseUnit('bytes', text, 'recordBytes');
  if (bytes === undefined || bytes < 1)
    throw usage(cost, `--record can't be ${JSON.stringify(text)}`, 'For example: 1KiB.');
  return bytes;
}

function retentionFlag(call: Call, fallback: number): number {
  const text = call.flags.get('retention');
  const ms = text === undefined ? fallback : parseUnit('ms', text);
  if (ms === undefined)
    throw usage(
      cost,
      `--retention can't be ${JSON.stringify(text)}`,
      missingUnit('ms', text ?? '') ?? 'For example: 30d.',
    );
  return pricedRetentionMs(ms);
}

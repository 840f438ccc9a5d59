import type { EngineForecast, ForecastLoad } from '@robustmq/core';
import { NO_ARCHIVE, resolveSettings, type TopicSettings } from '@robustmq/core';
import { type ConfiguredEngine, formatUnit, parseUnit } from '@robustmq/core/config';
import { type Call, CONFIG_FLAGS, type Command, EXIT, JSON_FLAG } from '../command.ts';
import { configure } from '../configure.ts';
import { usage } from '../parse.ts';
import { table } from '../table.ts';

const MAX_COUNT = 1_000_000;
/** The schema's default; a loaded configuration always has a value. */
const MANIFEST_INTERVAL_MS = 60_000;

type Load = Omit<ForecastLoad, 'segmentMs' | 'archived'>;

interface InstanceForecast {
  readonly instance: string;
  readonly use: string;
  /**
   * `written`: topics are stored on it. `archived`: topics are stored elsewhere and archived to it. Undefined if the
   * engine has no forecast.
   */
  readonly how: 'written' | 'archived' | undefined;
  readonly forecast: EngineForecast | undefined;
  /**
   * Set if the engine cannot hold the data for the whole retention period: how many milliseconds of the load it can
   * hold.
   */
  readonly holdsOnlyMs?: number;
}

/**
 * The forecast for the configured tiers: new data on the topic's engine, old data in its archive. Between `after` and
 * `keepLocal` data is stored in both.
 */
interface TieredForecast {
  readonly topic: string | undefined;
  readonly localMs: number;
  readonly local: InstanceForecast;
  readonly archiveAfterMs: number;
  readonly archive: InstanceForecast;
  /** Total of both tiers; an engine without a price adds nothing. */
  readonly perMonth: number;
}

export const cost: Command = {
  name: 'cost',
  summary: 'Forecast what a load costs on each engine instance',
  flags: {
    ...CONFIG_FLAGS,
    load: { value: 'RATE', help: 'Total write throughput, such as 2MiB/s' },
    nodes: { value: 'N', help: 'Nodes that share the load (default 1)' },
    topics: { value: 'N', help: 'Number of single-shard topics that share the load (default 1)' },
    topic: {
      value: 'NAME',
      help: 'Use the settings that a topic of this name would have (default: the topic defaults)',
    },
    record: { value: 'SIZE', help: 'Size of a record (default 1KiB)' },
    retention: {
      value: 'TIME',
      help: 'How long records are kept (default: retention.ms of the topic); never is priced as one year',
    },
    json: JSON_FLAG,
  },
  notes: [
    "The forecast models each engine's behavior at the prices in its settings (by default AWS list prices). It excludes retries, failovers, consumer reads and the machines.",
  ],
  async run(call) {
    const config = await configure(call);
    const name = call.flags.get('topic');
    const settings = name === undefined ? config.policy.defaults : resolveSettings(name, {}, config.policy).settings;
    const { segment, retention, archive } = settings;
    const load: Load = {
      nodes: countFlag(call, 'nodes'),
      topics: countFlag(call, 'topics'),
      bytesPerSecond: rateFlag(call),
      recordBytes: sizeFlag(call),
      segmentBytes: segment.bytes,
      retentionMs: retentionFlag(call, retention.ms),
      manifestIntervalMs: config.storage.manifestIntervalMs ?? MANIFEST_INTERVAL_MS,
    };
    const lines = config.engines.flatMap((engine) => [
      forecastFor(engine, { ...load, segmentMs: segment.ms, archived: false }),
      // only engines with `openArchive` are archive targets
      ...(engine.definition.openArchive === undefined
        ? []
        : [forecastFor(engine, { ...load, segmentMs: Math.min(segment.ms, archive.after), archived: true })]),
    ]);
    const tiered = tieredForecast(config.engines, name, settings, load);
    if (call.flags.has('json')) call.io.out(`${JSON.stringify({ load, kept: tiered, forecasts: lines })}\n`);
    else call.io.out(textOf(load, tiered, lines));
    return EXIT.ok;
  },
};

function forecastFor({ name, use, definition, config }: ConfiguredEngine, load: ForecastLoad): InstanceForecast {
  const forecast = definition.forecast?.(config, load);
  if (forecast === undefined) return { instance: name, use, how: undefined, forecast };
  const holdsMs = (forecast.storedBytes * 1000) / load.bytesPerSecond;
  return {
    instance: name,
    use,
    how: load.archived ? 'archived' : 'written',
    forecast,
    // allow a second of tolerance, because `storedBytes` is rounded
    ...(holdsMs < load.retentionMs - 1000 ? { holdsOnlyMs: Math.floor(holdsMs) } : {}),
  };
}

/** @returns undefined if archiving is off, or no data gets old enough to be archived */
function tieredForecast(
  engines: readonly ConfiguredEngine[],
  topic: string | undefined,
  { engine, segment, archive }: TopicSettings,
  load: Load,
): TieredForecast | undefined {
  const own = engines.find((one) => one.name === engine);
  const shelf = engines.find((one) => one.name === archive.to);
  if (archive.to === NO_ARCHIVE || own === undefined || shelf === undefined) return undefined;
  if (load.retentionMs <= archive.after) return undefined;
  // an open segment is sealed by the time it is due for archiving
  const segmentMs = Math.min(segment.ms, archive.after);
  const localMs = Math.min(load.retentionMs, Math.max(archive.after, archive.keepLocal));
  const local = forecastFor(own, { ...load, segmentMs, retentionMs: localMs, archived: false });
  const archivedMs = load.retentionMs - archive.after;
  const archived = forecastFor(shelf, { ...load, segmentMs, retentionMs: archivedMs, archived: true });
  const perMonth = monthlyCostOf(local) + monthlyCostOf(archived);
  return { topic, localMs, local, archiveAfterMs: archive.after, archive: archived, perMonth };
}

function textOf(load: Load, tiered: TieredForecast | undefined, lines: readonly InstanceForecast[]): string {
  const { nodes, topics, bytesPerSecond, retentionMs } = load;
  const loadText = `${pluralize(nodes, 'node')}, ${pluralize(topics, 'topic')}, ${formatUnit('bytes', bytesPerSecond)}/s`;
  const alone = lines.flatMap(({ instance, how, forecast, holdsOnlyMs }) => {
    if (forecast === undefined) return [];
    const { putsPerHour, isThrottled, perGbRead = 0, leastMs = 0 } = forecast;
    const read = perGbRead > 0 ? `, plus $${perGbRead.toFixed(3)} per GB read` : '';
    const minimumBillingText = leastMs > retentionMs ? `, since it bills a minimum of ${roughDuration(leastMs)}` : '';
    const wait = isThrottled ? '; its requestBudget is too low, so writers will be throttled' : '';
    const short = holdsOnlyMs === undefined ? '' : `; it holds only the newest ${roughDuration(holdsOnlyMs)}`;
    return [
      `${instance}, ${how}: ${loadText}: ${formatCount(putsPerHour)} PUT/h, $${formatMoney(totalOf(forecast))} a month${minimumBillingText}${read}${wait}${short}\n`,
    ];
  });
  const rows = [
    ...(tiered === undefined
      ? []
      : [
          rowOf(tiered.local, `newest ${formatUnit('ms', tiered.localMs)}`, tiered.localMs),
          rowOf(
            tiered.archive,
            `older than ${formatUnit('ms', tiered.archiveAfterMs)}`,
            retentionMs - tiered.archiveAfterMs,
          ),
        ]),
    ...lines.map((line) => rowOf(line, line.how, retentionMs)),
  ];
  return [
    ...(tiered === undefined ? [] : [tieredText(tiered, loadText)]),
    ...alone,
    '\n',
    table(
      ['ENGINE', 'USE', 'HOLDS', 'PUT/H', 'GET/H', 'REQUESTS $/MONTH', 'STORAGE $/MONTH', 'TOTAL $/MONTH', 'FOR'],
      rows,
    ),
    `\nRetention: ${retentionMs < 0 ? 'unlimited, priced as one year' : formatUnit('ms', retentionMs)}. Consumer reads, retries, failovers and the machines are not included.\n`,
  ].join('');
}

/** Formats the cost of the configured tiers. It is printed before the cost of keeping all data on a single engine. */
function tieredText(
  { topic, localMs, local, archiveAfterMs, archive, perMonth }: TieredForecast,
  loadText: string,
): string {
  const part = (line: InstanceForecast, what: string): string => {
    const price = line.forecast === undefined ? 'not priced' : `$${formatMoney(totalOf(line.forecast))}`;
    const short = line.holdsOnlyMs === undefined ? '' : ` (which holds only ${roughDuration(line.holdsOnlyMs)})`;
    return `${what} ${line.instance}${short} ${price}`;
  };
  const isThrottled = [local, archive].some(({ forecast }) => forecast?.isThrottled === true);
  return [
    `As configured for ${topic === undefined ? 'topics that match no rule' : `topic ${topic}`}: ${loadText}: $${formatMoney(perMonth)} a month: `,
    part(local, `the newest ${formatUnit('ms', localMs)} on`),
    ', ',
    part(archive, `data older than ${formatUnit('ms', archiveAfterMs)} in`),
    isThrottled ? '; a requestBudget is too low, so work will be throttled' : '',
    '\nIf all of it were on one engine:\n',
  ].join('');
}

function rowOf(
  { instance, use, forecast, holdsOnlyMs }: InstanceForecast,
  holds: string | undefined,
  retentionMs: number,
): string[] {
  if (forecast === undefined) return [instance, use, holds ?? '', '0', '0', '0.00', 'no price', 'not priced', ''];
  return [
    instance,
    use,
    holds ?? '',
    formatCount(forecast.putsPerHour),
    formatCount(forecast.getsPerHour),
    formatMoney(forecast.requestsPerMonth),
    `${formatMoney(forecast.storagePerMonth)} (${(forecast.storedBytes / 2 ** 30).toFixed(1)} GiB)`,
    formatMoney(totalOf(forecast)),
    holdsOnlyMs === undefined ? roughDuration(retentionMs) : `${roughDuration(holdsOnlyMs)} only`,
  ];
}

/** Formats a duration in the largest unit that fits, rounded down. */
function roughDuration(ms: number): string {
  const units = [
    ['d', 86_400_000],
    ['h', 3_600_000],
    ['m', 60_000],
    ['s', 1000],
  ] as const;
  const [unit, length] = units.find(([, one]) => ms >= one) ?? ['ms', 1];
  return `${Math.floor(ms / length)}${unit}`;
}

function monthlyCostOf({ forecast }: InstanceForecast): number {
  return forecast === undefined ? 0 : totalOf(forecast);
}

function totalOf({ requestsPerMonth, storagePerMonth }: EngineForecast): number {
  return requestsPerMonth + storagePerMonth;
}

function pluralize(count: number, what: string): string {
  return `${formatCount(count)} ${what}${count === 1 ? '' : 's'}`;
}

function formatCount(count: number): string {
  return count.toLocaleString('en-US');
}

function formatMoney(amount: number): string {
  return amount.toLocaleString('en-US', { minimumFractionDigits: 2, maximumFractionDigits: 2 });
}

function countFlag(call: Call, name: string): number {
  const text = call.flags.get(name) ?? '1';
  const count = Number(text);
  if (!/^[0-9]+$/.test(text) || count < 1 || count > MAX_COUNT)
    throw usage(cost, `--${name} can't be ${JSON.stringify(text)}`, `Use a whole number from 1 to ${MAX_COUNT}.`);
  return count;
}

function rateFlag(call: Call): number {
  const text = call.flags.get('load');
  if (text === undefined) throw usage(cost, 'cost needs --load', 'For example: --load 2MiB/s.');
  const bytes = parseUnit('bytes', text.replace(/\/s$/, ''));
  if (bytes === undefined || bytes < 1)
    throw usage(cost, `--load can't be ${JSON.stringify(text)}`, 'For example: 2MiB/s.');
  return bytes;
}

function sizeFlag(call: Call): number {
  const text = call.flags.get('record') ?? '1KiB';
  const bytes = parseUnit('bytes', text);
  if (bytes === undefined || bytes < 1)
    throw usage(cost, `--record can't be ${JSON.stringify(text)}`, 'For example: 1KiB.');
  return bytes;
}

function retentionFlag(call: Call, fallback: number): number {
  const text = call.flags.get('retention');
  const ms = text === undefined ? fallback : parseUnit('ms', text);
  if (ms === undefined) throw usage(cost, `--retention can't be ${JSON.stringify(text)}`, 'For example: 30d.');
  // unlimited retention is priced as one year
  return ms < 0 ? 365 * 86_400_000 : ms;
}

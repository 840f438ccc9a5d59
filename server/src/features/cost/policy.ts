/** Forecasts the cost of a topic's storage policy: its engine, then each of its archive tiers. */
import type { Clock, EngineForecast, ForecastLoad, TopicSettings } from '@robustmq/core';
import { mergeWindowMs } from '@robustmq/core/internal/archive';
import type { ConfiguredEngine } from '@robustmq/core/internal/config';
import { formatUnit, Pace } from '@robustmq/core/internal/runtime';
import { archiveTiers } from '@robustmq/core/internal/settings';
import { maxRunLength, mergeWindowsAt } from '@robustmq/core/internal/shard';
import { formatMoney, roughDuration } from './format.ts';
import { trafficPerMonth, type ZonedLoad } from './traffic.ts';

/** Unlimited retention is priced as one year. */
const YEAR_MS = 365 * 86_400_000;
/** A tier is reported as too costly only if it adds at least this fraction to the policy's cost. */
const COST_TOLERANCE = 0.001;

export type Load = Omit<ForecastLoad, 'segmentMs' | 'archived' | 'nextTierSegmentMs' | 'rounds'> &
  ZonedLoad & {
    /** How long trimmed records stay in a segment before it is rewritten. */
    readonly erasureDelayMs?: number;
  };

export interface InstanceForecast {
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
  /** The cost of what the engine sends between zones. */
  readonly replicationPerMonth?: number;
}

/** The tier holds the data whose age is between `fromMs` and `toMs`. */
export interface TierForecast extends InstanceForecast {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface PolicyForecast {
  /** The topic's engine, then the archive tiers that data reaches. Until `keepLocal`, data is also on the first. */
  readonly tiers: readonly TierForecast[];
  /** The total of all tiers and of what topic extensions add; an engine without a price adds nothing. */
  readonly perMonth: number;
  /** The most that trims can add, on a storage class with a minimum duration. Not part of the total. */
  readonly trims?: { readonly instance: string; readonly maxPerMonth: number } | undefined;
  readonly warnings: readonly string[];
}

type Schedule = ReturnType<typeof archiveTiers>;

/** Forecasts the load on the instance of this name. */
export type Forecaster = (instance: string, load: ForecastLoad & ZonedLoad) => Promise<InstanceForecast>;

/**
 * An engine may simulate its load, which takes milliseconds. The returned function therefore computes each distinct
 * forecast once, and yields to the event loop before it does.
 */
export function forecasterOf(engines: readonly ConfiguredEngine[], clock: Clock): Forecaster {
  const pace = new Pace(clock, 0);
  const known = new Map<string, InstanceForecast>();
  return async (instance, load) => {
    const engine = engines.find(({ name }) => name === instance);
    if (engine === undefined) return { instance, use: '', how: undefined, forecast: undefined };
    const key = JSON.stringify([instance, load]);
    if (!known.has(key)) await pace.turn();
    const forecast = known.get(key) ?? forecastInstance(engine, load);
    known.set(key, forecast);
    return forecast;
  };
}

export async function forecastPolicy(
  forecaster: Forecaster,
  settings: TopicSettings,
  load: Load,
): Promise<PolicyForecast> {
  const schedule = archiveTiers(settings);
  const reached = reachedTiers(settings, load);
  const tiers = await forecastTiers(forecaster, settings, reached, load);
  const costly = await costlyTierWarnings(forecaster, settings, load);
  const unreached = schedule
    .slice(reached.length)
    .map(
      ({ to, after }) =>
        `the forecast omits ${to}: its age of ${formatUnit('ms', after)} is not below the priced retention of ${formatUnit('ms', load.retentionMs)}`,
    );
  const caveats = tiers.flatMap(({ instance, forecast }) =>
    forecast?.caveat ? `${instance}: ${forecast.caveat}` : [],
  );
  const trims = await forecastTrims(forecaster, tiers, load);
  return { tiers, perMonth: monthlyCostOf(tiers), trims, warnings: [...costly, ...unreached, ...caveats] };
}

/** One warning for each archive tier without which the policy would be cheaper. */
export async function costlyTierWarnings(
  forecaster: Forecaster,
  settings: TopicSettings,
  load: Load,
): Promise<string[]> {
  const reached = reachedTiers(settings, load);
  const warnings: string[] = [];
  if (reached.length === 0) return warnings;
  const tiers = await forecastTiers(forecaster, settings, reached, load);
  for (const at of reached.keys()) {
    // this tier is for safety, not for savings
    if (at === 0 && settings.archive.within !== undefined) continue;
    const without = await forecastTiers(forecaster, settings, reached.toSpliced(at, 1), load);
    const warning = costlyTierWarning(tiers, at + 1, without);
    if (warning !== undefined) warnings.push(warning);
  }
  return warnings;
}

export function forecastInstance(
  { name, use, definition, config }: ConfiguredEngine,
  load: ForecastLoad & ZonedLoad,
): InstanceForecast {
  const forecast = definition.forecast?.(config, load);
  if (forecast === undefined) return { instance: name, use, how: undefined, forecast };
  const holdsMs = (forecast.storedBytes * 1000) / load.bytesPerSecond;
  return {
    instance: name,
    use,
    how: load.archived ? 'archived' : 'written',
    forecast,
    replicationPerMonth: trafficPerMonth(forecast.crossZoneBytesPerSecond ?? 0, load.perGbBetweenZones),
    // allow a second of tolerance, because `storedBytes` is rounded
    ...(holdsMs < load.retentionMs - 1000 ? { holdsOnlyMs: Math.floor(holdsMs) } : {}),
  };
}

export function pricedRetentionMs(retentionMs: number): number {
  return retentionMs < 0 ? YEAR_MS : retentionMs;
}

export function monthlyCostOf(tiers: readonly InstanceForecast[]): number {
  return tiers.reduce(
    (sum, { forecast, replicationPerMonth = 0 }) =>
      sum + replicationPerMonth + (forecast?.requestsPerMonth ?? 0) + (forecast?.storagePerMonth ?? 0),
    0,
  );
}

function reachedTiers(settings: TopicSettings, load: Load): Schedule {
  return archiveTiers(settings).filter(({ after }) => after < load.retentionMs);
}

async function forecastTiers(
  forecaster: Forecaster,
  settings: TopicSettings,
  schedule: Schedule,
  load: Load,
): Promise<TierForecast[]> {
  const { engine, engineSettings, segment, archive } = settings;
  // an open segment is sealed by the time it is due for archiving
  const isInRounds = archive.within !== undefined && schedule[0]?.to === archive.to;
  let segmentMs = Math.min(segment.ms, (schedule[0]?.after ?? segment.ms) / (isInRounds ? 2 : 1));
  const keepLocalMs = archive.keepLocal < 0 ? load.retentionMs : archive.keepLocal;
  const tiers: TierForecast[] = [];
  for (const [at, { to, after: fromMs }] of [{ to: engine, after: 0 }, ...schedule].entries()) {
    const next = schedule[at];
    const leavesAtMs = Math.max(next?.after ?? load.retentionMs, at === 0 ? keepLocalMs : 0);
    const toMs = Math.min(load.retentionMs, leavesAtMs);
    const rounds = at === 1 && isInRounds ? roundsOf(settings, load, segmentMs, toMs) : undefined;
    const leavingMs = rounds?.mergeWindowsMs.at(-1) ?? segmentMs;
    const merge = at > 0 && next !== undefined ? mergeOnMove(settings, load, leavingMs, next.after) : undefined;
    const retentionMs = toMs - fromMs + (merge?.waitMs ?? 0);
    const nextTierSegmentMs = merge?.segmentMs ?? leavingMs;
    const tierLoad = {
      ...load,
      segmentMs,
      retentionMs,
      archived: at > 0,
      ...(at === 0 && { engineSettings }),
      ...(at === 1 && fromMs < keepLocalMs && keepLocalMs < toMs && { readBackAfterMs: keepLocalMs }),
      ...(rounds && { rounds }),
      ...(next && { nextTierSegmentMs }),
    };
    segmentMs = nextTierSegmentMs;
    tiers.push({ ...(await forecaster(to, tierLoad)), fromMs, toMs });
  }
  return tiers;
}

/** At worst, one segment of each shard is read and stored again after each erasure delay, on the costliest tier. */
async function forecastTrims(
  forecaster: Forecaster,
  tiers: readonly TierForecast[],
  { erasureDelayMs: everyMs, ...load }: Load,
): Promise<PolicyForecast['trims']> {
  let worst: PolicyForecast['trims'];
  for (const { instance, forecast } of tiers) {
    if (everyMs === undefined || !forecast?.leastMs) continue;
    const segmentBytes = Math.min(load.segmentBytes, forecast.storedBytes / load.topics);
    const rewrites = await forecaster(instance, {
      ...load,
      bytesPerSecond: (segmentBytes * load.topics * 1000) / everyMs,
      segmentBytes,
      segmentMs: everyMs,
      nextTierSegmentMs: everyMs,
      retentionMs: everyMs,
      archived: true,
      manifestIntervalMs: Number.POSITIVE_INFINITY,
    });
    const maxPerMonth = monthlyCostOf([rewrites]);
    if (maxPerMonth > (worst?.maxPerMonth ?? 0)) worst = { instance, maxPerMonth };
  }
  return worst;
}

function roundsOf(settings: TopicSettings, load: Load, roundMs: number, leavesAtMs: number): ForecastLoad['rounds'] {
  const limits = { ...settings, retention: { ...settings.retention, ms: leavesAtMs } };
  return { mergeWindowsMs: mergeWindowsAt(load.bytesPerSecond / load.topics / 1000, roundMs, limits) };
}

/**
 * Small segments wait for each other, and are merged as they move to a colder tier.
 * @returns the average wait and the time that a merged segment spans, or undefined if segments move one by one
 */
function mergeOnMove(
  settings: TopicSettings,
  load: Load,
  segmentMs: number,
  after: number,
): { readonly waitMs: number; readonly segmentMs: number } | undefined {
  const bytes = Math.min(load.segmentBytes, (load.bytesPerSecond / load.topics / 1000) * segmentMs);
  const windowMs = mergeWindowMs(bytes, after);
  if (windowMs <= segmentMs) return undefined;
  const retention = { ...settings.retention, ms: load.retentionMs };
  const runs = Math.ceil(windowMs / segmentMs / maxRunLength({ ...settings, retention }, segmentMs));
  return { waitMs: windowMs / 2, segmentMs: windowMs / runs };
}

/** Compares a policy with the same policy `without` the tier at index `at`, whose data then stays on the tier above. */
function costlyTierWarning(
  tiers: readonly TierForecast[],
  at: number,
  without: readonly TierForecast[],
): string | undefined {
  const [above, tier] = [tiers[at - 1], tiers[at]];
  // a tier that has no price or cannot hold its data would look cheap
  const isComparable = [...tiers, ...without].every((one) => one.forecast && one.holdsOnlyMs === undefined);
  if (above === undefined || tier === undefined || !isComparable) return undefined;
  const extra = monthlyCostOf(tiers) - monthlyCostOf(without);
  if (extra <= monthlyCostOf(tiers) * COST_TOLERANCE) return undefined;
  const causes = [above, tier].flatMap(minimumCharges);
  const cause = causes.length > 0 ? causes.join('; ') : 'cheaper storage does not make up for the cost of the tier';
  return `moving data to ${tier.instance} after ${formatUnit('ms', tier.fromMs)} costs $${formatMoney(extra)} a month more than leaving it on ${above.instance}: ${cause}`;
}

function minimumCharges({ instance, forecast, fromMs, toMs }: TierForecast): string[] {
  const { leastMs = 0, minObjectBytes } = forecast ?? {};
  const charges: string[] = [];
  if (leastMs > toMs - fromMs)
    charges.push(`${instance} bills ${roughDuration(leastMs)} but holds data for ${roughDuration(toMs - fromMs)}`);
  if (minObjectBytes !== undefined)
    charges.push(`${instance} bills each object as ${formatUnit('bytes', minObjectBytes)}, and segments are smaller`);
  return charges;
}

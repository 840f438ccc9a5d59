/** Forecasts the cost of a topic on this cluster. */
import type { Storage, Topic, TopicSettings } from '@robustmq/core';
import { formatUnit } from '@robustmq/core/internal/runtime';
import { unreachedTierWarnings } from '@robustmq/core/internal/settings';
import type { AdminContext } from '../../admin/context.ts';
import {
  costlyTierWarnings,
  forecasterOf,
  forecastPolicy,
  type Load,
  type PolicyForecast,
  pricedRetentionMs,
} from './policy.ts';
import { nodeCountOf } from './prices.ts';
import { clientTrafficPerMonth } from './traffic.ts';

const MIN_RECORD_BYTES = 1024;
/** An engine may simulate an hour of appends one by one. Assuming larger batches keeps that short on a live node. */
const MAX_APPENDS_PER_SECOND = 50;
/** A new topic has no write rate, and measuring that of an existing topic would open all its shards. */
const ASSUMED_BYTES_PER_SECOND = 1024 * 1024;

/** The cost once the topic has been written at this rate for its whole retention time. */
export interface TopicForecastJson {
  readonly bytesPerSecond: number;
  readonly current: PolicyForecast;
  readonly proposed?: PolicyForecast;
  /** Negative if the proposed settings cost more. */
  readonly savingPerMonth?: number;
  /** The assumed traffic between zones of the producers, and also of each consumer group. Not part of the totals. */
  readonly assumedClientsPerMonth?: number;
}

export async function forecastTopic(
  context: AdminContext,
  topic: Topic,
  proposedSettings: TopicSettings | undefined,
  rate: Pick<Load, 'bytesPerSecond' | 'perGbBetweenZones' | 'erasureDelayMs'>,
): Promise<TopicForecastJson> {
  const { bytesPerSecond } = rate;
  const forecaster = forecasterOf(context.engines(), context.clock);
  const forecastOf = async (settings: TopicSettings): Promise<PolicyForecast> => {
    const load = { ...loadOf(context, topic.shards, settings, bytesPerSecond), ...rate };
    const ofLog = await forecastPolicy(forecaster, settings, load);
    return context.topicExtensions.reduce(
      (policy, { forecast }) => forecast?.(policy, settings, load) ?? policy,
      ofLog,
    );
  };
  const current = await forecastOf(topic.settings);
  const assumedClientsPerMonth = clientTrafficPerMonth({ ...rate, cluster: clusterOf(context.storage()) });
  const forecast = { bytesPerSecond, current, assumedClientsPerMonth };
  if (proposedSettings === undefined) return forecast;
  const proposed = await forecastOf(proposedSettings);
  return { ...forecast, proposed, savingPerMonth: current.perMonth - proposed.perMonth };
}

/** Warns of each tier of the topic that gets no records, or costs more than it saves at an assumed write rate. */
export async function scheduleWarnings(context: AdminContext, { shards, settings }: Topic): Promise<string[]> {
  const load = loadOf(context, shards, settings, ASSUMED_BYTES_PER_SECOND);
  const warnings = await costlyTierWarnings(forecasterOf(context.engines(), context.clock), settings, load);
  const rate = formatUnit('bytes', ASSUMED_BYTES_PER_SECOND);
  return [...unreachedTierWarnings(settings), ...warnings.map((warning) => `at ${rate}/s, ${warning}`)];
}

function loadOf(context: AdminContext, shards: number, settings: TopicSettings, bytesPerSecond: number): Load {
  const cluster = clusterOf(context.storage());
  const nodes = Math.min(cluster.nodes, shards);
  const { ms, bytes } = settings.retention;
  const fullAfterMs = bytes < 0 ? Number.POSITIVE_INFINITY : (bytes * shards * 1000) / bytesPerSecond;
  return {
    nodes,
    cluster,
    topics: shards,
    bytesPerSecond,
    recordBytes: Math.max(MIN_RECORD_BYTES, bytesPerSecond / nodes / MAX_APPENDS_PER_SECOND),
    segmentBytes: settings.segment.bytes,
    retentionMs: Math.min(pricedRetentionMs(ms), Math.ceil(fullAfterMs)),
    // all topics of an archive share its manifests
    manifestIntervalMs: Number.POSITIVE_INFINITY,
  };
}

function clusterOf(storage: Storage): NonNullable<Load['cluster']> {
  const zones = new Set(storage.placement.nodes().flatMap(({ zone }) => zone ?? []));
  return { nodes: nodeCountOf(storage), zones: Math.max(1, zones.size) };
}

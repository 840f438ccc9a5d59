/** Compares the three ways to store a load: on disks, on disks with an archive, and directly in a bucket. */

import type { TopicSettings } from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/internal/config';
import { formatUnit } from '@robustmq/core/internal/runtime';
import { NO_ARCHIVE } from '@robustmq/core/internal/topics';
import { type Forecaster, forecastPolicy, type Load, monthlyCostOf, type TierForecast } from './policy.ts';
import { clientTrafficPerMonth } from './traffic.ts';

/** For a topic without `archive.within`. */
const EXAMPLE_WITHIN_MS = 60_000;

export interface Comparison {
  readonly nodes: number;
  readonly zones: number;
  readonly readers: number;
  /** The assumed traffic between zones of the producers, and also of each consumer group. */
  readonly assumedClientsPerMonth: number;
  readonly choices: readonly Choice[];
}

interface Choice extends Tradeoff {
  readonly storagePerMonth: number;
  readonly requestsPerMonth: number;
  readonly replicationPerMonth: number;
  /** Including the assumed traffic of all clients. */
  readonly perMonth: number;
  readonly isThrottled: boolean;
}

/** Text for the user. */
interface Tradeoff {
  readonly name: string;
  readonly producersWaitFor: string;
  readonly lostWithOneDisk: string;
  readonly lostWithAllDisks: string;
}

export interface Scenario {
  readonly disks: ConfiguredEngine;
  readonly bucket: ConfiguredEngine;
  readonly settings: TopicSettings;
  readonly load: Load;
  readonly readers: number;
}

export async function compareChoices(forecaster: Forecaster, scenario: Scenario): Promise<Comparison> {
  const { disks, bucket, settings, load, readers } = scenario;
  const assumedClientsPerMonth = clientTrafficPerMonth(load);
  const clients = (1 + readers) * assumedClientsPerMonth;
  const tiersOf = async (engine: string, archiving = {}): Promise<readonly TierForecast[]> => {
    const engineSettings = engine === settings.engine ? settings.engineSettings : {};
    const archive = { to: NO_ARCHIVE, after: settings.archive.after, keepLocal: 0, ...archiving };
    return (await forecastPolicy(forecaster, { ...settings, engine, engineSettings, archive }, load)).tiers;
  };
  const { within = EXAMPLE_WITHIN_MS } = settings.archive;
  const keepLocal = settings.archive.within === undefined ? 2 * within : settings.archive.keepLocal;
  const onDisks = await tiersOf(disks.name);
  const archived = await tiersOf(disks.name, { to: bucket.name, within, keepLocal });
  const inBucket = await tiersOf(bucket.name);

  const quorum = onDisks[0]?.forecast?.writeQuorum ?? 1;
  const ofDisks = (name: string, lost: string): Tradeoff => ({
    name,
    producersWaitFor: `a disk sync${quorum > 1 ? ` on ${quorum} nodes` : ''} (a few ms)`,
    lostWithOneDisk: quorum > 1 ? 'nothing' : `${lost} on it`,
    lostWithAllDisks: lost,
  });
  const withinText = formatUnit('ms', within);
  const choices = [
    priced(ofDisks(disks.name, 'everything'), onDisks, clients),
    priced(ofDisks(`${disks.name}, archive within ${withinText}`, `the last ${withinText}`), archived, clients),
    priced(ofBucket(scenario), inBucket, clients),
  ];
  return { nodes: load.nodes, zones: 1, ...load.cluster, readers, assumedClientsPerMonth, choices };
}

function ofBucket({ bucket }: Scenario): Tradeoff {
  const { flushIntervalMs } = bucket.config;
  return {
    name: bucket.use,
    producersWaitFor: `the next upload${typeof flushIntervalMs === 'number' ? ` (every ${formatUnit('ms', flushIntervalMs)})` : ''}`,
    lostWithOneDisk: 'nothing',
    lostWithAllDisks: 'nothing',
  };
}

function priced(tradeoff: Tradeoff, tiers: readonly TierForecast[], clientsPerMonth: number): Choice {
  const sum = (of: (tier: TierForecast) => number | undefined): number =>
    tiers.reduce((total, tier) => total + (of(tier) ?? 0), 0);
  return {
    ...tradeoff,
    storagePerMonth: sum(({ forecast }) => forecast?.storagePerMonth),
    requestsPerMonth: sum(({ forecast }) => forecast?.requestsPerMonth),
    replicationPerMonth: sum(({ replicationPerMonth }) => replicationPerMonth),
    perMonth: monthlyCostOf(tiers) + clientsPerMonth,
    isThrottled: tiers.some(({ forecast }) => forecast?.isThrottled),
  };
}

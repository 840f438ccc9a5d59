/** The comparison that ends `cost --load`. */
import { systemClock } from '@robustmq/core';
import type { Config, ConfiguredEngine } from '@robustmq/core/internal/config';
import type { Call } from '../../../cli/command.ts';
import { configure } from '../../../cli/configure.ts';
import { table } from '../../../cli/table.ts';
import { journalOf } from '../../../node/journal.ts';
import { type Comparison, compareChoices, type Scenario } from '../choices.ts';
import { formatMoney, pluralize } from '../format.ts';
import { forecasterOf } from '../policy.ts';
import { referenceForecast } from '../prices.ts';
import { clientTrafficText } from './cost-text.ts';

export const USUAL_CLUSTER: { readonly nodes: number; readonly zones: number } = { nodes: 3, zones: 3 };
const EXAMPLE_BUCKET = 'example-bucket';

export interface Comparisons {
  /** The instance whose settings and prices were used. Undefined: the defaults of `s3`. */
  readonly bucket: string | undefined;
  /** A single node is followed by the usual cluster. */
  readonly deployments: readonly Comparison[];
}

export async function compare(
  call: Call,
  config: Config,
  given: Omit<Scenario, 'disks' | 'bucket'>,
): Promise<Comparisons | undefined> {
  const { settings, load } = given;
  const own = [settings.engine, settings.archive.to].flatMap((used) =>
    config.engines.filter(({ name }) => name === used),
  );
  const engines = [...own, ...config.engines];
  const configured = engines.find(isStandardBucket);
  const bucket = configured ?? (await exampleBucket(call));
  if (bucket === undefined) return undefined;
  const on = (disks: ConfiguredEngine, changes = {}): Promise<Comparison> =>
    compareChoices(forecasterOf([disks, bucket], systemClock), {
      ...given,
      disks,
      bucket,
      load: { ...load, ...changes },
    });
  const journal = await journalOf({ engines });
  if (load.cluster?.nodes !== 1) return { bucket: configured?.name, deployments: [await on(journal)] };
  const { nodes } = USUAL_CLUSTER;
  const alone = await on(engines.find(({ use }) => use === 'local-file') ?? journal);
  const inCluster = await on(journal, { cluster: USUAL_CLUSTER, nodes, topics: Math.max(nodes, load.topics) });
  return { bucket: configured?.name, deployments: [alone, inCluster] };
}

export function comparisonText({ bucket, deployments }: Comparisons): string {
  const source = bucket === undefined ? 'S3 Standard at list prices' : `the instance ${bucket}`;
  return [`\nWhere to store this load, with ${source} as the bucket:\n`, ...deployments.map(deploymentText)].join('\n');
}

function isStandardBucket(engine: ConfiguredEngine): boolean {
  const forecast = referenceForecast(engine);
  return engine.definition.capabilities.durability === 'object-store' && forecast !== undefined && !forecast.leastMs;
}

/** Only its settings are loaded. It is never opened. */
async function exampleBucket(call: Call): Promise<ConfiguredEngine | undefined> {
  const sets = [...call.flags.all('set'), `engines.${EXAMPLE_BUCKET}={use: s3, bucket: example}`];
  return (await configure(call, { sets })).engines.find(({ name }) => name === EXAMPLE_BUCKET);
}

function deploymentText({ nodes, zones, readers, assumedClientsPerMonth, choices }: Comparison): string {
  const row = (label: string, cell: (choice: Comparison['choices'][number]) => string | number): string[] => [
    label,
    ...choices.map(cell).map((value) => (typeof value === 'number' ? `$${formatMoney(value)}` : value)),
  ];
  const traffic = [
    row('Replication between zones', (choice) => choice.replicationPerMonth),
    row('Producers (assumed)', () => assumedClientsPerMonth),
    row(`${pluralize(readers, 'consumer group')} (assumed)`, () => readers * assumedClientsPerMonth),
  ];
  const head = row(
    `${pluralize(nodes, 'node')}${nodes > 1 ? ` in ${pluralize(zones, 'zone')}` : ''}`,
    ({ name }) => name,
  );
  const rows = [
    row('Storage', (choice) => choice.storagePerMonth),
    row('Requests', (choice) => choice.requestsPerMonth),
    ...(zones > 1 ? traffic : []),
    row('Total a month', (choice) => `$${formatMoney(choice.perMonth)}${choice.isThrottled ? ' (throttled)' : ''}`),
    row('Producers wait for', (choice) => choice.producersWaitFor),
    ...(nodes > 1 ? [row('One failed disk can lose', (choice) => choice.lostWithOneDisk)] : []),
    row(nodes > 1 ? 'Failure of all disks loses' : 'A failed disk loses', (choice) => choice.lostWithAllDisks),
  ];
  return table(head, rows) + clientTrafficText(assumedClientsPerMonth);
}

/** The demo's configuration, topics and clients. */
import type { Clock, Logger } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/cli';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { QUEUES, TOPICS } from '../../admin/paths.ts';
import { DEMO_TOPIC } from '../../features/registry.ts';
import type { AdminClient } from '../admin-client.ts';
import type { MqttPublisher } from './mqtt-publisher.ts';

export const DESCRIPTION: string = `  orders     starts on local, moves to warm after 3 s and to cold after 12 s
  sensors    arrives over MQTT, and stays in memory
  clicks     moves between local and warm every 15 s while it is written
  jobs       is read by the queue "workers", with dead letters in jobs.failed
  payments   ${DEMO_TOPIC.description}

The tiers warm and cold are local directories that stand in for buckets.`;

export const SETTINGS: readonly string[] = [
  'admin.port=0',
  'brokers.mqtt.port=0',
  'brokers.kafka.port=0',
  'log.level=warn',
  'storage.maintenanceIntervalMs=1s',
  'defaults.retention.ms=10m',
  // the prices of S3 Standard and Glacier Instant Retrieval
  'engines.warm={ use: local-file, walFiles: 3, prices: { perGbMonth: 0.023 } }',
  'engines.cold={ use: local-file, walFiles: 3, prices: { perGbMonth: 0.004 } }',
];

const TOPIC_SETTINGS = {
  orders: {
    segment: { ms: '2s' },
    archive: { to: 'warm', after: '3s', keepLocal: '3s', tiers: [{ to: 'cold', after: '12s' }] },
  },
  sensors: { engine: 'memory' },
  clicks: {},
  jobs: { deadLetterTopic: 'jobs.failed' },
  payments: DEMO_TOPIC.settings,
};

const PUBLISH_INTERVAL_MS = 250;
const WORK_INTERVAL_MS = 1000;
const MOVE_INTERVAL_MS = 15_000;

interface TrafficParts {
  readonly admin: AdminClient;
  readonly mqtt: MqttPublisher;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

export async function createTopics(admin: AdminClient): Promise<void> {
  for (const [name, settings] of Object.entries(TOPIC_SETTINGS)) await admin.json('POST', TOPICS, { name, settings });
}

/** Resolves when the signal is aborted. */
export async function generateTraffic(parts: TrafficParts): Promise<void> {
  const { admin, mqtt } = parts;
  await Promise.all([
    produce(parts, 'orders', 40, (id) => ({ id, item: `sku-${id % 97}`, quantity: 1 + (id % 5) })),
    produce(parts, 'clicks', 10, (id) => ({ id, page: `/items/sku-${id % 97}` })),
    produce(parts, 'jobs', 2, (id) => ({ id, task: 'send-invoice' })),
    produce(parts, 'payments', 1, (id) => ({ id, cents: 499 + (id % 40) * 100 })),
    repeat(parts, PUBLISH_INTERVAL_MS, (round) =>
      mqtt.publish('sensors', JSON.stringify({ celsius: Math.round(150 + 80 * wave(round)) / 10 })),
    ),
    repeat(parts, WORK_INTERVAL_MS, (round) => settleJobs(admin, round % 10 === 5 ? 'reject' : 'accept')),
    repeat(parts, MOVE_INTERVAL_MS, (round) =>
      admin.json('PATCH', `${TOPICS}/clicks`, { settings: { engine: round % 2 === 0 ? 'local' : 'warm' } }),
    ),
  ]);
}

function produce(parts: TrafficParts, topic: string, maxRecords: number, event: (id: number) => object): Promise<void> {
  let nextId = 0;
  return repeat(parts, PUBLISH_INTERVAL_MS, (round) => {
    const length = Math.ceil(maxRecords * wave(round));
    const records = Array.from({ length }, () => ({ value: JSON.stringify(event(nextId++)) }));
    return parts.admin.json('POST', `${TOPICS}/${topic}/records`, { records });
  });
}

/** Continues after errors, because the user may delete a topic or disconnect a client. Logs each outage once. */
async function repeat(parts: TrafficParts, ms: number, step: (round: number) => Promise<unknown>): Promise<void> {
  let isFailing = false;
  for (let round = 0; !parts.signal.aborted; round++) {
    try {
      await step(round);
      isFailing = false;
    } catch (error) {
      if (!isFailing && !parts.signal.aborted) parts.logger.warn({}, `a demo client failed: ${errorMessage(error)}`);
      isFailing = true;
    }
    await sleep(parts, ms);
  }
}

/** Varies between 0.2 and 1, so that the charts are not flat. */
function wave(round: number): number {
  return 0.6 + 0.4 * Math.sin(round / 12);
}

async function settleJobs(admin: AdminClient, outcome: 'accept' | 'reject'): Promise<void> {
  const queue = `${QUEUES}/workers`;
  const request = { topic: 'jobs', max: outcome === 'reject' ? 1 : 10 };
  const { messages } = await admin.json<{ messages: { receipt: string }[] }>('POST', `${queue}/receive`, request);
  const receipts = messages.map(({ receipt }) => receipt);
  if (receipts.length > 0) await admin.json('POST', `${queue}/settle`, { receipts, outcome });
}

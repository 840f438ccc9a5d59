import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import kafkajs from 'kafkajs';
import mqtt from 'mqtt';
import { until } from '../../support/wait.ts';
import { Kcat } from '../kafka-clients/kcat.ts';
import type { Site } from './route.ts';

/**
 * Node settings that shorten the retention and expiry periods, which default to days.
 * @param keepMs how long records, offsets and sessions are kept for a program
 */
export const shortSettings = (keepMs: number): string[] => [
  'defaults.segment.ms=40s',
  'defaults.segment.bytes=64KiB',
  `defaults.retention.ms=${keepMs}`,
  'storage.maintenanceIntervalMs=5s',
  'brokers.kafka.idleTimeoutMs=25s',
  'brokers.kafka.transactionalIdExpiryMs=30s',
  `brokers.kafka.offsetsRetentionMs=${keepMs - 10_000}`,
  `brokers.mqtt.maxSessionExpiryMs=${keepMs - 10_000}`,
];

/** Longer than the idle timeouts of connections and transactional ids. */
export const QUIET_MS = 40_000;

/**
 * Creates a record, a group's offset and an MQTT session, and leaves them unused.
 * @returns a function that waits until they have expired
 */
export async function leaveDataToExpire(
  { id, kafka, mqttPort, create }: Site,
  keepMs: number,
): Promise<() => Promise<void>> {
  const hasSession = async (): Promise<boolean> => {
    const client = mqtt.connect(`mqtt://127.0.0.1:${mqttPort}`, { clientId: id, clean: false });
    const [{ sessionPresent }] = await once(client, 'connect');
    await client.endAsync();
    return sessionPresent;
  };
  const admin = new kafkajs.Kafka({ brokers: [kafka], logLevel: kafkajs.logLevel.NOTHING }).admin();
  const hasOffsets = async () => (await admin.fetchOffsets({ groupId: id })).length > 0;
  const hasRecords = async () => (await admin.fetchTopicOffsets(id)).some(({ low, high }) => low !== high);
  await hasSession();
  await create(id);
  await new Kcat(kafka).do('produce', { topic: id, values: ['old'], codec: 'none', idempotent: true });
  await admin.setOffsets({ groupId: id, topic: id, partitions: [{ partition: 0, offset: '0' }] });
  assert.deepEqual([await hasSession(), await hasOffsets(), await hasRecords()], [true, true, true]);
  await admin.disconnect();
  const kept = sleep(keepMs);
  return async () => {
    await kept;
    await until('retention', async () => !(await hasRecords()));
    await until('offsets to expire', async () => !(await hasOffsets()));
    await admin.disconnect();
    assert(!(await hasSession()), 'the session has not expired');
  };
}

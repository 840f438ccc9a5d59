/** Finding offsets in partitions, and trimming them. */
import { DeleteRecords, ListOffsets } from './apis.ts';
import { type Client, errorIn, TIMEOUT_MS } from './client.ts';
import type { Partition, StepOf } from './generator.ts';

/** Record timestamps are an hour ago plus their step's `times`, so they sort before any log append time. */
export const BASE_TIME = Date.now() - 3_600_000;

export const TIME = { latest: -1, earliest: -2, max: -3 };

export async function findOffset(client: Client, partition: Partition, time: number, isolation: number) {
  const found = await requestOffset(client, partition, time, isolation);
  if (time !== TIME.latest || isolation === 0) return found;
  // after DeleteRecords, Kafka's last stable offset can lag behind the start of the log
  return {
    ...found,
    offset: Math.max(found.offset, (await requestOffset(client, partition, TIME.earliest, 0)).offset),
  };
}

export async function listOffsets(client: Client, step: Omit<StepOf<'listOffsets'>, 'do'>): Promise<string> {
  const { error, offset, timestamp } = await findOffset(client, step, step.time, step.isolation);
  // which of two appends has the later timestamp, if either, depends on the clock
  if (step.time === TIME.max && timeOf(timestamp) === 'append') return `${error} @append`;
  return `${error} ${offset}@${timeOf(timestamp)}`;
}

/** Whether DeleteRecords or an open transaction hides a part of the log. */
export async function isPartlyHidden(client: Client, step: StepOf<'listOffsets'>): Promise<boolean> {
  const offsetAt = async (time: number, isolation: number) =>
    (await requestOffset(client, step, time, isolation)).offset;
  return (
    (await offsetAt(TIME.earliest, 0)) > 0 ||
    (await offsetAt(TIME.latest, step.isolation)) < (await offsetAt(TIME.latest, 0))
  );
}

export async function deleteRecords(
  client: Client,
  { topic, partition, offset }: StepOf<'deleteRecords'>,
): Promise<string> {
  const topics = [{ name: client.fullName(topic), partitions: [{ partitionIndex: partition, offset }] }];
  const response = await client.call({ topic, partition }, DeleteRecords, { topics, timeoutMs: TIMEOUT_MS });
  return `${errorIn(response)} ${response.topics[0].partitions[0].lowWatermark}`;
}

export function timeOf(timestamp: number): string {
  if (timestamp < 0) return 'none';
  return timestamp - BASE_TIME < 1000 ? String(timestamp - BASE_TIME) : 'append';
}

async function requestOffset(client: Client, { topic, partition }: Partition, time: number, isolationLevel: number) {
  const partitions = [{ partitionIndex: partition, timestamp: time < 0 ? time : BASE_TIME + time }];
  const request = {
    replicaId: -1,
    isolationLevel,
    topics: [{ name: client.fullName(topic), partitions }],
    timeoutMs: TIMEOUT_MS,
  };
  const response = await client.call({ topic, partition }, ListOffsets, request);
  return { error: errorIn(response), ...response.topics[0].partitions[0] };
}

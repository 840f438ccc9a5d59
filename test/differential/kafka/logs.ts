/** Reading and trimming partitions. */
import { readHeader } from '@robustmq/core';
import { decodeRecords } from '../../../core/src/batch/records.ts';
import { DeleteRecords, Fetch, ListOffsets } from './apis.ts';
import { type Client, errorIn, NO_ID, TIMEOUT_MS } from './client.ts';
import type { Partition, StepOf } from './generator.ts';

/** Records are stamped an hour ago plus their step's `times`, so they sort before any time of an append. */
export const BASE_TIME = Date.now() - 3_600_000;

const ATTRIBUTE = { transactional: 0x10, control: 0x20 };
const HEADER_BYTES = 61;

interface Aborted {
  readonly producerId: number;
  readonly firstOffset: number;
}

/** Reads from an offset to the end, as a consumer does. How the broker divides that among responses is left open. */
export async function fetch(client: Client, step: Omit<StepOf<'fetch'>, 'do'>): Promise<string> {
  const { topic, partition, isolation, maxBytes } = step;
  const seen: string[] = [];
  for (let position = step.offset; ; ) {
    const partitions = [{ partition, fetchOffset: position, partitionMaxBytes: maxBytes }];
    const topics = [{ topic: client.full(topic), topicId: NO_ID, partitions }];
    const request = { maxWaitMs: 0, minBytes: 1, isolationLevel: isolation, topics, forgottenTopicsData: [] };
    const response = await client.call({ topic, partition }, Fetch, request);
    if (errorIn(response) !== 'NONE') return `${errorIn(response)} ${seen}`;
    const { records, abortedTransactions, logStartOffset, lastStableOffset, highWatermark } =
      response.responses[0].partitions[0];
    position = consume(records ?? Buffer.alloc(0), position, abortedTransactions ?? [], seen);
    if (position >= (isolation === 1 ? lastStableOffset : highWatermark))
      return `start ${logStartOffset}, stable ${lastStableOffset}, end ${highWatermark}: ${seen.join(' ')}`;
  }
}

/** Adds the records from `position` on to `seen`, except those of aborted transactions. Returns the next position. */
function consume(bytes: Buffer, position: number, aborted: readonly Aborted[], seen: string[]): number {
  let [next, open] = [position, aborted];
  for (let at = 0; at + HEADER_BYTES <= bytes.length; at += readHeader(bytes, at).bytes) {
    const header = readHeader(bytes, at);
    if (at + header.bytes > bytes.length) break;
    const isAborted = ({ producerId, firstOffset }: Aborted): boolean =>
      producerId === header.producerId && firstOffset <= header.baseOffset + header.lastOffsetDelta;
    const records = decodeRecords(bytes, {}, at).filter(({ offset }) => offset >= position);
    if (header.attributes & ATTRIBUTE.control) {
      if (records[0]?.key?.[3] === 0) open = open.filter((each) => !isAborted(each));
    } else if (!(header.attributes & ATTRIBUTE.transactional && open.some(isAborted)))
      for (const { offset, value, timestamp } of records)
        seen.push(
          `${offset}:${Buffer.from(value ?? [])
            .toString()
            .trim()}@${timeOf(timestamp)}`,
        );
    next = header.baseOffset + header.lastOffsetDelta + 1;
  }
  return next;
}

export async function findOffset(
  client: Client,
  { topic, partition }: Partition,
  time: number,
  isolationLevel: number,
) {
  const partitions = [{ partitionIndex: partition, timestamp: time < 0 ? time : BASE_TIME + time }];
  const request = {
    replicaId: -1,
    isolationLevel,
    topics: [{ name: client.full(topic), partitions }],
    timeoutMs: TIMEOUT_MS,
  };
  const response = await client.call({ topic, partition }, ListOffsets, request);
  return { error: errorIn(response), ...response.topics[0].partitions[0] };
}

export async function listOffsets(client: Client, step: Omit<StepOf<'listOffsets'>, 'do'>): Promise<string> {
  const { error, offset, timestamp } = await findOffset(client, step, step.time, step.isolation);
  // which of two appends has the later time, or whether they have the same, is up to the clock
  if (step.time === -3 && timeOf(timestamp) === 'append') return `${error} @append`;
  return `${error} ${offset}@${timeOf(timestamp)}`;
}

export async function deleteRecords(
  client: Client,
  { topic, partition, offset }: StepOf<'deleteRecords'>,
): Promise<string> {
  const topics = [{ name: client.full(topic), partitions: [{ partitionIndex: partition, offset }] }];
  const response = await client.call({ topic, partition }, DeleteRecords, { topics, timeoutMs: TIMEOUT_MS });
  return `${errorIn(response)} ${response.topics[0].partitions[0].lowWatermark}`;
}

export function timeOf(timestamp: number): string {
  if (timestamp < 0) return 'none';
  return timestamp - BASE_TIME < 1000 ? String(timestamp - BASE_TIME) : 'append';
}

/** Producers of 1 KB records with acks=all. Each writes to one broker. */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { encodeBatch } from '@robustmq/core';
import { Fields } from '../../test/support/kafka-fields.ts';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { Latencies } from './latencies.ts';
import { paced } from './paced.ts';
import type { Leader } from './systems.ts';

const RECORD = Buffer.alloc(1000, 'x');
/** Requests in flight, the same as in Kafka's own producer. */
export const IN_FLIGHT = 5;
/** Records per batch, to stay within Kafka's 1 MB limit. */
const MAX_RECORDS = 900;
const STEADY_RECORDS_PER_SECOND = 10_000;
const FILE_RECORDS = 32_000;

/** Decides whether to continue, given the record bytes acknowledged so far. */
export type ShouldContinue = (bytes: number) => boolean;

/**
 * Produces at full speed. Each request has one batch of `records` records per partition.
 * @returns bytes acknowledged
 */
export async function flood(
  leader: Leader,
  records: number,
  shouldContinue: ShouldContinue,
  inFlight = IN_FLIGHT,
): Promise<number> {
  const wire = await KafkaWire.open(leader.port);
  const request = requestOf(leader, records);
  let bytes = 0;
  const loop = async (): Promise<void> => {
    while (shouldContinue(bytes)) {
      await produce(wire, request);
      bytes += leader.partitions.length * records * RECORD.length;
    }
  };
  await Promise.all(Array.from({ length: inFlight }, loop)).finally(() => wire.close());
  return bytes;
}

/**
 * Produces at full speed to one partition, using librdkafka with its defaults. `file` comes from {@link writeRecords}.
 */
export async function floodByKcat(
  { port, topic, partitions }: Leader,
  file: string,
  shouldContinue: ShouldContinue,
): Promise<number> {
  const flags = ['-P', '-b', `127.0.0.1:${port}`, '-t', topic, '-p', `${partitions[0]}`, '-X', 'acks=all', '-l', file];
  let bytes = 0;
  for (; shouldContinue(bytes); bytes += FILE_RECORDS * RECORD.length) await promisify(execFile)('kcat', flags);
  return bytes;
}

export function writeRecords(file: string): Promise<void> {
  return writeFile(file, `${RECORD}\n`.repeat(FILE_RECORDS));
}

/**
 * Produces 1 KB records to one partition, batching those that accumulate between requests. A record's latency includes
 * its wait for a free request slot.
 */
export async function produceSteadily(
  leader: Leader,
  seconds: number,
  perSecond = STEADY_RECORDS_PER_SECOND,
): Promise<Latencies> {
  const wire = await KafkaWire.open(leader.port);
  const latencies = new Latencies();
  const requests: Fields[] = [];
  const madeAt: number[] = [];
  const senders = new Set<Promise<void>>();
  let sending = 0;
  const send = async (): Promise<void> => {
    sending++;
    // let this millisecond's records be created first
    await null;
    while (madeAt.length > 0) {
      const batch = madeAt.splice(0, MAX_RECORDS);
      const request = requests[batch.length] ?? requestOf(leader, batch.length);
      requests[batch.length] = request;
      await produce(wire, request);
      const now = performance.now();
      for (const since of batch) latencies.add(now - since);
    }
    sending--;
  };
  await paced(perSecond, seconds, () => {
    if (madeAt.push(performance.now()) > 1 || sending === IN_FLIGHT) return;
    const sender = send();
    senders.add(sender);
    // a failed sender stays in the set, and its error is thrown below
    sender.then(
      () => senders.delete(sender),
      () => {},
    );
  });
  await Promise.all(senders).finally(() => wire.close());
  return latencies;
}

/** Builds the body of a Produce request, version 3. */
function requestOf({ topic, partitions }: Leader, records: number): Fields {
  const batch = encodeBatch(new Array(records).fill({ timestamp: Date.now(), key: null, value: RECORD }));
  const body = new Fields().string(null).int16(-1).int32(30_000).int32(1).string(topic).int32(partitions.length);
  for (const partition of partitions) body.int32(partition).bytes(batch);
  return body;
}

async function produce(wire: KafkaWire, request: Fields): Promise<void> {
  const reply = await wire.request(0, 3, request);
  reply.takeInt32(); // one topic
  const topic = reply.takeString();
  reply.takeArray(() => {
    const partition = reply.takeInt32();
    const error = reply.takeInt16();
    if (error !== 0) throw new Error(`produce to ${topic}/${partition}: error ${error}`);
    reply.takeInt64(); // offset
    reply.takeInt64(); // log append time
  });
}

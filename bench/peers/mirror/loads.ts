import { encodeBatch } from '@robustmq/core';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { eventually, until } from '../../../test/support/wait.ts';
import { Latencies } from '../../support/latencies.ts';
import { paced } from '../../support/paced.ts';

export interface Topic {
  readonly name: string;
  readonly partitions: readonly number[];
}

const VALUE = Buffer.alloc(1000, 'x');
/** About the default batch size of Kafka's producer. */
const BATCH_RECORDS = 16;
const BATCH_MEGABYTES = (BATCH_RECORDS * VALUE.length) / 1e6;
const LIVE_MEGABYTES_PER_SECOND = 10;
/** Kafka serves one request of a connection at a time. */
const PRODUCERS = 5;
/** A prime, so that the samples do not always hit the same partitions. */
const SAMPLE_EVERY = 23;
const TIMEOUT_MS = 300_000;

export function createTopic(port: number, name: string, count: number): Promise<Topic> {
  return withWire(port, async (wire) => {
    const topic = { name, partitions: Array.from({ length: count }, (_, i) => i) };
    await wire.createTopic(name, count);
    await until(`the leaders of ${name}`, async () => (await recordsIn(wire, topic)) === 0);
    return topic;
  });
}

/** Writes at least one batch to each partition. @returns the number of records in the topic */
export function fill(port: number, topic: Topic, megabytes: number): Promise<number> {
  return withWire(port, async (wire) => {
    const batch = newBatch();
    for (let written = 0; written <= megabytes; written += topic.partitions.length * BATCH_MEGABYTES) {
      const accepted = await wire.produceToEach(topic.name, topic.partitions, batch);
      if (accepted.size < topic.partitions.length) throw new Error('the source refused a batch');
    }
    return await recordsIn(wire, topic);
  });
}

/** In MB/s. The start and the first quarter are left out, so that a JVM can warm up. */
export async function copyRate(port: number, topic: Topic, records: number): Promise<number> {
  const first = await untilCopied(port, topic, records / 4);
  const began = performance.now();
  await untilCopied(port, topic, records);
  return ((records - first) * VALUE.length) / 1000 / (performance.now() - began);
}

/** Samples the time from the source's acknowledgement until a consumer of the copy has the batch. */
export async function lagUnderLoad(
  source: number,
  copy: number,
  topic: Topic,
  seconds: number,
): Promise<{ readonly lags: Latencies; readonly rate: number }> {
  await untilCopied(copy, topic, await fill(source, topic, 0));
  const [lags, batch, began] = [new Latencies(), newBatch(), performance.now()];
  let lastAcknowledged = began;
  const send = async (wire: KafkaWire, count: number): Promise<void> => {
    const partition = count % topic.partitions.length;
    const { error, offset } = await wire.produce(topic.name, partition, batch);
    if (error !== 0) throw new Error(`produce: error ${error}`);
    const since = performance.now();
    lastAcknowledged = since;
    if (count % SAMPLE_EVERY !== 0) return;
    await withWire(copy, (reader) =>
      eventually(
        async () => (await reader.fetch(topic.name, partition, offset, 1)).records.length > 0,
        Boolean,
        TIMEOUT_MS,
      ),
    );
    lags.add(performance.now() - since);
  };
  const sent: Promise<void>[] = [];
  const produce = async (wire: KafkaWire): Promise<void> => {
    const rate = LIVE_MEGABYTES_PER_SECOND / BATCH_MEGABYTES / PRODUCERS;
    await paced(rate, seconds, () => sent.push(send(wire, sent.length)));
    await Promise.all(sent);
  };
  await Promise.all(Array.from({ length: PRODUCERS }, () => withWire(source, produce)));
  return { lags, rate: (sent.length * BATCH_MEGABYTES * 1000) / (lastAcknowledged - began) };
}

function untilCopied(port: number, topic: Topic, records: number): Promise<number> {
  const isEnough = (copied: number): boolean => copied >= records;
  return withWire(port, (wire) => eventually(() => recordsIn(wire, topic), isEnough, TIMEOUT_MS, `${records} records`));
}

/** NaN while a partition is not served. */
async function recordsIn(wire: KafkaWire, { name, partitions }: Topic): Promise<number> {
  const ends = await Promise.all(partitions.map((partition) => wire.listOffset(name, partition, -1)));
  return ends.reduce((sum, { error, offset }) => sum + (error === 0 ? offset : Number.NaN), 0);
}

function newBatch(): Uint8Array {
  return encodeBatch(Array.from({ length: BATCH_RECORDS }, () => ({ timestamp: Date.now(), key: null, value: VALUE })));
}

async function withWire<T>(port: number, use: (wire: KafkaWire) => Promise<T>): Promise<T> {
  const wire = await KafkaWire.open(port, TIMEOUT_MS);
  return await use(wire).finally(() => wire.close());
}

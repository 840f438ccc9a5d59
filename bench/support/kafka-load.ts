import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { encodeBatch } from '@robustmq/core';
import { Fields } from '../../test/support/kafka-fields.ts';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { kafkaJars } from '../../test/support/servers/apache-kafka.ts';
import { javaLoad } from './java-load.ts';
import { Latencies } from './latencies.ts';
import type { Load, Outcome } from './load.ts';
import { paced } from './paced.ts';

const RECORD = Buffer.alloc(1000, 'x');
/** Requests in flight, the same as in Kafka's own producer. */
const IN_FLIGHT = 5;
const READ_BYTES = 1_048_576;
/** Records per batch in the read workloads. */
const BATCH_RECORDS = 64;
const FILLED_BYTES = 256e6;

const JAVA_VALUE_BYTES = 300;
const DELETE_TOPICS = 20;

let topics = 0;

/** Kafka's Java producer on a new topic. It has its defaults, except for `settings`. */
export async function produceByJava(port: number, partitions: number, settings: readonly string[]): Promise<Load> {
  const { wire, topic } = await newTopic(port, partitions);
  wire.close();
  return javaProducer(port, topic, settings);
}

/** Closing it deletes the topic. */
export function javaProducer(port: number, topic: string, settings: readonly string[]): Load {
  const program = ['-cp', join(kafkaJars(), '*'), join(import.meta.dirname, 'KafkaLoad.java')];
  const args = [topic, JAVA_VALUE_BYTES, `bootstrap.servers=127.0.0.1:${port}`, ...settings];
  return javaLoad([...program, ...args], () => deleteTopic(port, topic));
}

/** Writes acknowledged batches of `records` 1 KB records to one partition. */
export function produce(port: number, records: number, seconds: number): Promise<Outcome> {
  const batch = encodeBatch(
    Array.from({ length: records }, () => ({ timestamp: Date.now(), key: null, value: RECORD })),
  );
  return produceBatch(port, batch, seconds);
}

export async function produceBatch(port: number, batch: Uint8Array, seconds: number): Promise<Outcome> {
  const { wire, topic } = await newTopic(port);
  const began = performance.now();
  const latencies = new Latencies();
  await Promise.all(
    Array.from({ length: IN_FLIGHT }, async () => {
      for (let since = began; since < began + seconds * 1000;) {
        const { error } = await wire.produce(topic, 0, batch);
        if (error !== 0) throw new Error(`produce: error ${error}`);
        const now = performance.now();
        latencies.add(now - since);
        since = now;
      }
    }),
  );
  const took = (performance.now() - began) / 1000;
  wire.close();
  await deleteTopic(port, topic);
  return { amount: latencies.count * batch.length, seconds: took, latencies, lost: 0 };
}

/** Writes `rate` 1 KB records per second, each in its own batch and request. */
export async function produceUnbatched(
  port: number,
  rate: number,
  seconds: number,
  prefix?: 'memory',
): Promise<Outcome> {
  const { wire, topic } = await newTopic(port, 1, prefix);
  const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: RECORD }]);
  const latencies = new Latencies();
  const answers: Promise<void>[] = [];
  await paced(rate, seconds, () => {
    const since = performance.now();
    const answered = wire.produce(topic, 0, batch).then(({ error }) => {
      if (error !== 0) throw new Error(`produce: error ${error}`);
      latencies.add(performance.now() - since);
    });
    answers.push(answered);
  });
  await Promise.all(answers);
  wire.close();
  return { amount: latencies.count * batch.length, seconds, latencies, lost: 0 };
}

/** Fills one topic for all turns of `read`. */
export async function reading(port: number, read: typeof consume): Promise<Load> {
  const filled = await filledTopic(port);
  return { run: (seconds) => read(filled, seconds), close: () => deleteTopic(port, filled.topic) };
}

/** Repeatedly reads a 256 MB partition from the start. */
export async function consume({ port, topic, batch, end }: FilledTopic, seconds: number): Promise<Outcome> {
  const wire = await KafkaWire.open(port);
  const began = performance.now();
  let bytes = 0;
  for (let at = 0; performance.now() < began + seconds * 1000;) {
    const { error, records } = await wire.fetch(topic, 0, at, READ_BYTES);
    if (error !== 0) throw new Error(`fetch: error ${error}`);
    bytes += records.length;
    const whole = Math.floor(records.length / batch.length) * BATCH_RECORDS;
    at = at + whole >= end ? 0 : at + whole;
  }
  const took = (performance.now() - began) / 1000;
  wire.close();
  return { amount: bytes, seconds: took, latencies: new Latencies(), lost: 0 };
}

/** Like `consume`, but with kcat, which decodes each record as a real client does. */
export async function consumeByKcat({ port, topic, batch, end }: FilledTopic, seconds: number): Promise<Outcome> {
  // kcat would otherwise pause when its queue is full, and wait for an empty fetch at the end
  const noPauses = ['-X', 'queued.min.messages=10000000', '-X', 'queued.max.messages.kbytes=1000000', '-c', `${end}`];
  const flags = ['-C', '-q', ...noPauses, '-o', 'beginning', '-b', `127.0.0.1:${port}`, '-t', topic];
  const began = performance.now();
  let bytes = 0;
  while (performance.now() < began + seconds * 1000) {
    const [code] = await once(spawn('kcat', flags, { stdio: ['ignore', 'ignore', 'inherit'] }), 'exit');
    if (code !== 0) throw new Error(`kcat exited with code ${code}`);
    bytes += (end / BATCH_RECORDS) * batch.length;
  }
  return { amount: bytes, seconds: (performance.now() - began) / 1000, latencies: new Latencies(), lost: 0 };
}

interface FilledTopic {
  readonly port: number;
  readonly topic: string;
  /** The batch that the topic is filled with. */
  readonly batch: Uint8Array;
  readonly end: number;
}

async function filledTopic(port: number): Promise<FilledTopic> {
  const { wire, topic } = await newTopic(port);
  const records = Array.from({ length: BATCH_RECORDS }, () => ({ timestamp: Date.now(), key: null, value: RECORD }));
  const batch = encodeBatch(records);
  let end = 0;
  for (; end * RECORD.length < FILLED_BYTES; end += BATCH_RECORDS * IN_FLIGHT)
    await Promise.all(Array.from({ length: IN_FLIGHT }, () => wire.produce(topic, 0, batch)));
  wire.close();
  return { port, topic, batch, end };
}

/** Our node has a rule that puts `memory-*` on that engine. */
async function newTopic(port: number, partitions = 1, prefix = 'bench'): Promise<{ wire: KafkaWire; topic: string }> {
  const wire = await KafkaWire.open(port);
  const topic = `${prefix}-${process.pid}-${++topics}`;
  const error = await wire.createTopic(topic, partitions);
  if (error !== 0) throw new Error(`creating a topic: error ${error}`);
  // Apache Kafka responds before the partition has a leader
  for (let at = 0; at < partitions; at++)
    while ((await wire.listOffset(topic, at, -1)).error !== 0) await new Promise((resolve) => setTimeout(resolve, 10));
  return { wire, topic };
}

export async function deleteTopic(port: number, topic: string): Promise<void> {
  const wire = await KafkaWire.open(port);
  await wire.request(DELETE_TOPICS, 1, new Fields().int32(1).string(topic).int32(30_000)).finally(() => wire.close());
}

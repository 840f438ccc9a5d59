import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { encodeBatch } from '@robustmq/core';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { Latencies } from './latencies.ts';
import { paced } from './paced.ts';
import type { Outcome } from './row.ts';

const RECORD = Buffer.alloc(1000, 'x');
/** Requests in flight, the same as in Kafka's own producer. */
const IN_FLIGHT = 5;
const READ_BYTES = 1_048_576;
/** Records per batch in the read workloads. */
const BATCH_RECORDS = 64;
const FILLED_BYTES = 256e6;

let topics = 0;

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
      for (let since = began; since < began + seconds * 1000; ) {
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
  return { amount: latencies.count * batch.length, seconds: took, latencies, lost: 0 };
}

/** Writes `rate` 1 KB records per second, each in its own batch and request. */
export async function produceUnbatched(port: number, rate: number, seconds: number): Promise<Outcome> {
  const { wire, topic } = await newTopic(port);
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

/** Repeatedly reads a 256 MB partition from the start. */
export async function consume(port: number, seconds: number): Promise<Outcome> {
  const { wire, topic, batch, end } = await filledTopic(port);
  const began = performance.now();
  let bytes = 0;
  for (let at = 0; performance.now() < began + seconds * 1000; ) {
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
export async function consumeByKcat(port: number, seconds: number): Promise<Outcome> {
  const { wire, topic, batch, end } = await filledTopic(port);
  wire.close();
  const flags = ['-C', '-q', '-e', '-o', 'beginning', '-b', `127.0.0.1:${port}`, '-t', topic];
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
  readonly wire: KafkaWire;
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
  return { wire, topic, batch, end };
}

async function newTopic(port: number): Promise<{ wire: KafkaWire; topic: string }> {
  const wire = await KafkaWire.open(port);
  const topic = `bench-${process.pid}-${++topics}`;
  const error = await wire.createTopic(topic, 1);
  if (error !== 0) throw new Error(`creating a topic: error ${error}`);
  // Apache Kafka responds before the partition has a leader
  while ((await wire.listOffset(topic, 0, -1)).error !== 0) await new Promise((resolve) => setTimeout(resolve, 10));
  return { wire, topic };
}

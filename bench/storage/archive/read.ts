import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { decodeRecords, readHeader } from '@robustmq/core';
import { BATCH_HEADER_BYTES } from '@robustmq/core/internal/batch';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { sequenceOf } from './values.ts';

/** If no record arrives for this long, the remaining records count as lost. */
const STALL_MS = 60_000;
export const FETCH_BYTES = 4 << 20;

export interface ReadBackErrors {
  lost: number;
  repeated: number;
  renumbered: number;
  changed: number;
}

/**
 * Reads all partitions over the Kafka protocol and checks that each offset holds the value sent with that sequence
 * number.
 */
export async function readBack(port: number, topic: string, acknowledged: readonly number[]): Promise<ReadBackErrors> {
  const found: ReadBackErrors = { lost: 0, repeated: 0, renumbered: 0, changed: 0 };
  const seen = acknowledged.map((values) => new Uint8Array(values));
  const next = acknowledged.map(() => 0);
  await consume(port, topic, next, acknowledged, (partition, offset, value) => {
    if (offset !== next[partition]) found.renumbered++;
    next[partition] = offset + 1;
    const sequence = value === null ? undefined : sequenceOf(value);
    const marks = seen[partition];
    if (sequence === undefined || marks === undefined || sequence >= marks.length) {
      found.changed++;
      return;
    }
    if (sequence !== offset) found.renumbered++;
    if (marks[sequence] === 1) found.repeated++;
    marks[sequence] = 1;
  });
  found.lost = seen.reduce((sum, marks) => sum + marks.reduce((zeros, mark) => zeros + (1 - mark), 0), 0);
  return found;
}

/** @returns the number of acknowledged values that are missing */
export async function readTrickle(port: number, topic: string, acknowledged: ReadonlySet<string>): Promise<number> {
  const missing = new Set(acknowledged);
  const next = [0];
  await consume(port, topic, next, [await endOf(port, topic)], (_, offset, value) => {
    missing.delete(String(value));
    next[0] = offset + 1;
  });
  return missing.size;
}

/** Reads one partition after another, like a client with manual assignment and no consumer group. */
async function consume(
  port: number,
  topic: string,
  next: readonly number[],
  ends: readonly number[],
  take: (partition: number, offset: number, value: Buffer | null) => void,
): Promise<void> {
  const wire = await KafkaWire.open(port);
  try {
    for (const [partition, end] of ends.entries()) {
      let lastAt = performance.now();
      for (let from = next[partition] ?? 0; from < end;) {
        const { error, records } = await wire.fetch(topic, partition, from, FETCH_BYTES);
        if (error !== 0) throw new Error(`fetch of ${topic}/${partition} at ${from}: error ${error}`);
        const before = from;
        // the last batch of a response may be truncated
        for (let at = 0; records.length - at >= BATCH_HEADER_BYTES;) {
          const { bytes } = readHeader(records, at);
          if (at + bytes > records.length) break;
          for (const { offset, value } of decodeRecords(records.subarray(at, at + bytes))) {
            if (offset < from) continue;
            take(partition, offset, value === null ? null : Buffer.from(value));
            from = offset + 1;
          }
          at += bytes;
        }
        if (from > before) lastAt = performance.now();
        else if (performance.now() - lastAt > STALL_MS)
          return; // the rest counts as lost
        else await sleep(100);
      }
    }
  } finally {
    wire.close();
  }
}

export interface IsolationResult {
  /** The send latencies in ms, as returned by `run`. */
  readonly times: number[];
  /** Latencies of tail reads in ms. */
  readonly hot: number[];
  /** Throughput of cold reads. */
  readonly MBs: number;
}

const HOT_TOPIC = 'plain';
const HOT_BYTES = 64 * 1024;
const HOT_EVERY_MS = 10;

/** Repeatedly reads the tail of the hot topic while `run` writes to it. */
export async function withTailReads(port: number, run: () => Promise<number[]>): Promise<IsolationResult> {
  const hot: number[] = [];
  let isDone = false;
  const reading = (async () => {
    const wire = await KafkaWire.open(port);
    try {
      while (!isDone) {
        const { offset } = await wire.listOffset(HOT_TOPIC, 0, -1);
        const from = performance.now();
        const { error } = await wire.fetch(HOT_TOPIC, 0, Math.max(0, offset - 1), HOT_BYTES);
        if (error !== 0) throw new Error(`tail fetch failed: error ${error}`);
        hot.push(performance.now() - from);
        await sleep(HOT_EVERY_MS);
      }
    } finally {
      wire.close();
    }
  })();
  const times = await run();
  isDone = true;
  await reading;
  return { times, hot, MBs: 0 };
}

/**
 * Like `withTailReads`, while another process repeatedly reads all partitions of another topic from the start at full
 * speed.
 */
export async function withColdReads(
  port: number,
  { topic, acknowledged }: { readonly topic: string; readonly acknowledged: readonly number[] },
  run: () => Promise<number[]>,
): Promise<IsolationResult> {
  const ends = acknowledged.map(String);
  const reader = spawn(process.execPath, [COLD_READER, String(port), topic, ...ends], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  // keep the reader's startup out of the measurement
  await sleep(COLD_READER_STARTUP_MS);
  reader.stdin.write('\n');
  const isolated = await withTailReads(port, run);
  reader.stdin.end();
  return { ...isolated, MBs: Number(await text(reader.stdout)) };
}

const COLD_READER_STARTUP_MS = 3000;
const COLD_READER = join(import.meta.dirname, 'cold-reader.ts');

async function endOf(port: number, topic: string): Promise<number> {
  const wire = await KafkaWire.open(port);
  try {
    return (await wire.listOffset(topic, 0, -1)).offset;
  } finally {
    wire.close();
  }
}

/**
 * `npm run bench -- checks [--seconds 1] [--rounds 7]`: the cost of decoding every record in Produce. Two nodes, one
 * with `checkRecords: none`, alternately receive the same batches. Results are medians of the rounds.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type Codec, encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { ServerProcess } from '../../test/support/server-process.ts';
import { median } from '../support/closed-loop.ts';
import { produceBatch } from '../support/kafka-load.ts';
import { machineFacts } from '../support/machine.ts';
import { usageOf } from '../support/usage.ts';

const { values: flags } = parseArgs({
  options: { seconds: { type: 'string', default: '1' }, rounds: { type: 'string', default: '7' } },
});
const WORKLOADS: readonly (readonly [codec: Codec, records: number, bytes: number])[] = [
  ['none', 16, 1000],
  ['none', 256, 1000],
  ['none', 160, 100],
  ['lz4', 16, 1000],
  ['snappy', 16, 1000],
  ['zstd', 16, 1000],
  ['gzip', 16, 1000],
  ['lz4', 256, 1000],
];

const random = new SeededRandom(1);
const directory = await mkdtemp(join(tmpdir(), 'robust-bench-'));
const start = (which: string): ServerProcess =>
  new ServerProcess({
    data: join(directory, which),
    sets: [`brokers.kafka.checkRecords=${which}`, 'defaults.retention.bytes=200MB'],
  });
const [checking, trusting] = [start('all'), start('none')];
try {
  await Promise.all([checking.ready(), trusting.ready()]);
  console.log(await machineFacts(directory));
  for (const [codec, records, bytes] of WORKLOADS) {
    const batch = encodeBatch(
      Array.from({ length: records }, () => ({ timestamp: Date.now(), key: null, value: readings(bytes) })),
      { codec },
    );
    const rounds: Measurement[][] = [];
    // the first round warms up both nodes
    for (let round = 0; round <= Number(flags.rounds); round++)
      rounds.push(
        round % 2 === 0
          ? [await measure(checking, batch), await measure(trusting, batch)]
          : [await measure(trusting, batch), await measure(checking, batch)].reverse(),
      );
    const of = (pick: (withChecks: Measurement, without: Measurement) => number): number =>
      median(rounds.slice(1).map(([a, b]) => pick(a, b)));
    console.log(
      `${codec}, ${records} records of ${bytes} B: ${of((a) => (a.rate * records * bytes) / 1e6).toFixed(0)} MB/s of records, ` +
        `${of((a, b) => a.rate / b.rate).toFixed(2)} of the rate without checks; CPU per batch ${of((a) => a.us).toFixed(0)} us, without checks ${of((_, b) => b.us).toFixed(0)}`,
    );
  }
} finally {
  await Promise.all([checking.kill(), trusting.kill()]);
  await rm(directory, { recursive: true });
}

interface Measurement {
  /** Batches per second. */
  readonly rate: number;
  readonly us: number;
}

async function measure({ pid, ports }: ServerProcess, batch: Uint8Array): Promise<Measurement> {
  const before = usageOf(pid).seconds;
  const { latencies, seconds } = await produceBatch(ports.kafka, batch, Number(flags.seconds));
  return { rate: latencies.count / seconds, us: ((usageOf(pid).seconds - before) * 1e6) / latencies.count };
}

/** JSON that compresses like real sensor data. */
function readings(bytes: number): Buffer {
  let text = '';
  while (text.length < bytes)
    text += JSON.stringify({
      sensor: `hall-${Math.floor(random.next() * 500)}`,
      celsius: (random.next() * 40).toFixed(2),
    });
  return Buffer.from(text.slice(0, bytes));
}

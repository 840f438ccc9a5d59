/**
 * `npm run bench -- objects [--store s3,hdfs --mib 256 --rounds 5 --seconds 3 --client aws --only archive]`: starts a
 * real MinIO for the S3 engine, then a real HDFS for the HDFS engine. Measures produce latency at the default flush
 * interval, cold reads of a sealed segment against plain range reads of the same bytes, and archiving against a plain
 * upload. Runs alternate so that machine noise affects both sides. Ends with a verdict for each target, and exits with
 * 1 if a ratio is below it.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { settingsOf } from '@robustmq/conformance';
import {
  encodeBatch,
  nodeFileSystem,
  noopMetrics,
  type OpenEngineInstance,
  openInstance,
  type StorageEngine,
  silentLogger,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { install } from '../../../tools/install/install.ts';
import { closedLoop, median } from '../../support/closed-loop.ts';
import { createWriters, engineAppends } from '../../support/engine-appends.ts';
import { machineFacts } from '../../support/machine.ts';
import { hdfsTarget } from './hdfs.ts';
import { s3Target } from './s3.ts';
import type { ObjectsTarget } from './target.ts';

const { values: flags } = parseArgs({
  options: {
    store: { type: 'string', default: 's3,hdfs' },
    mib: { type: 'string', default: '256' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '3' },
    client: { type: 'string', default: 'aws' },
    only: { type: 'string', default: 'produce,archive,small,read' },
  },
});
const MiB = 1024 * 1024;
const BYTES = Number(flags.mib) * MiB;
const ROUNDS = Number(flags.rounds);
const BATCH_BYTES = 64 * 1024;
const SMALL_BYTES = 8 * MiB;
/** Minimum ratio to the rate of plain requests, applied to the median of the pairs. */
const MIN_RATIO = 0.8;

const directory = await mkdtemp(join(tmpdir(), 'robust-bench-objects-'));
const stores = flags.store.split(',');
if (stores.includes('s3')) install('s3-servers minio');
if (stores.includes('hdfs')) install('hdfs');
const verdicts: { readonly name: string; readonly ratio: number }[] = [];
for (const store of stores)
  if (store !== 's3' && store !== 'hdfs') throw new Error(`--store must be s3, hdfs or s3,hdfs, not ${store}`);
let target: ObjectsTarget;
try {
  console.log(await machineFacts(directory));
  for (const store of stores) {
    target = store === 'hdfs' ? await hdfsTarget() : await s3Target(flags.client);
    try {
      console.log(`\n${target.title}; ${ROUNDS} alternating rounds of ${flags.mib} MiB each; medians`);
      const only = flags.only.split(',');
      if (only.includes('produce')) await produce();
      if (only.includes('archive')) await archive();
      if (only.includes('small') && store === 'hdfs') await archiveSmall();
      if (only.includes('read')) await coldReads();
    } finally {
      await target.stop();
    }
  }
} finally {
  await rm(directory, { recursive: true });
}
console.log();
for (const { name, ratio } of verdicts)
  console.log(`${ratio >= MIN_RATIO ? 'met' : 'MISSED'}: ${name} ${ratio.toFixed(2)}, the target is ${MIN_RATIO}`);
process.exitCode = verdicts.every(({ ratio }) => ratio >= MIN_RATIO) ? 0 : 1;

/** Measures the producer latency of 1 KB appends at the default settings. */
async function produce(): Promise<void> {
  console.log(
    `\nproduce at flushIntervalMs ${settingsOf(target.definition, target.config).flushIntervalMs}\nsegments  in flight |  appends/s   p50 ms   p99 ms | PUT per MiB    PUT/h`,
  );
  for (const segments of [1, 100])
    for (const inFlight of [1, 64, 1000]) {
      let puts = 0;
      const { instance, close } = await openEngine(new MemoryMeta(), (used) => {
        puts += used;
      });
      const writers = await createWriters(instance, segments);
      puts = 0;
      const began = performance.now();
      const result = await closedLoop(inFlight, Number(flags.seconds), engineAppends(writers, 1024));
      const hours = (performance.now() - began) / 3_600_000;
      const { perSecond, p50Ms, p99Ms } = result;
      const mib = (perSecond * hours * 3600 * 1024) / MiB;
      console.log(
        `${String(segments).padStart(8)} ${String(inFlight).padStart(10)} | ${perSecond.toFixed(0).padStart(10)} ${p50Ms.toFixed(1).padStart(8)} ${p99Ms.toFixed(1).padStart(8)} | ${(puts / mib).toFixed(2).padStart(11)} ${(puts / hours).toFixed(0).padStart(8)}`,
      );
      await close();
    }
}

/** Compares `ingest` of a segment with a plain upload of the same bytes. */
async function archive(): Promise<void> {
  const batches = makeBatches();
  const { engine, close } = await openEngine();
  const ours: number[] = [];
  const plain: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const runs = [
      async () => void ours.push(await rateOf(() => ingest(engine, `archived-${round}`, batches))),
      async () => void plain.push(await rateOf(() => target.plainUpload(`plain-${round}`, chunked(batches)))),
    ];
    for (const run of round % 2 === 0 ? runs : runs.reverse()) await run();
  }
  verdict('archive', report('archive', 'ingest', ours, target.upload, plain));
  await close();
}

/**
 * Compares sequential ingests of small segments, which share files, with one plain upload of the same bytes. There is
 * no target.
 */
async function archiveSmall(): Promise<void> {
  const batches = makeBatches();
  const many = SMALL_BYTES / BATCH_BYTES;
  const parts = Array.from({ length: Math.ceil(batches.length / many) }, (_, i) =>
    makeBatches(many, batches.length - i * many),
  );
  const { engine, close } = await openEngine();
  const ours: number[] = [];
  const plain: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const ingestAll = async (): Promise<number> => {
      let bytes = 0;
      for (const [i, part] of parts.entries()) bytes += await ingest(engine, `small-${round}-${i}`, part, SMALL_BYTES);
      return bytes;
    };
    const runs = [
      async () => void ours.push(await rateOf(ingestAll)),
      async () => void plain.push(await rateOf(() => target.plainUpload(`plain-small-${round}`, chunked(batches)))),
    ];
    for (const run of round % 2 === 0 ? runs : runs.reverse()) await run();
  }
  report(`archive in segments of ${SMALL_BYTES / MiB} MiB`, 'ingest', ours, target.upload, plain);
  await close();
}

/**
 * Compares an uncached read of a whole sealed segment with plain reads of the same pieces at the engine's read-ahead
 * concurrency.
 */
async function coldReads(): Promise<void> {
  const batches = makeBatches();
  const first = await openEngine();
  await ingest(first.engine, 'cold', batches);
  await first.close();
  const ours: number[] = [];
  const plain: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    // reopen the engine to start with empty caches
    const opened = await openEngine(first.meta);
    const runs = [
      async () => void ours.push(await rateOf(() => readAll(opened.engine, 'cold'))),
      async () => void plain.push(await rateOf(() => target.plainReads())),
    ];
    for (const run of round % 2 === 0 ? runs : runs.reverse()) await run();
    await opened.close();
  }
  verdict('cold read', report('cold read', 'engine', ours, target.reads, plain));
}

interface OpenedEngine {
  readonly instance: OpenEngineInstance;
  readonly engine: StorageEngine;
  readonly meta: MemoryMeta;
  close(): Promise<void>;
}

async function openEngine(meta = new MemoryMeta(), puts: (count: number) => void = () => {}): Promise<OpenedEngine> {
  const instance = await openInstance(target.definition, {
    instance: 'bench',
    dir: directory,
    config: settingsOf(target.definition, target.config),
    fs: nodeFileSystem,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    metrics: noopMetrics,
    meta,
    usage: (used) => puts(used.puts),
    signal: new AbortController().signal,
  });
  return { instance, engine: instance.engine, meta, close: () => instance.close() };
}

function makeBatches(most = Number.POSITIVE_INFINITY, left = Number.POSITIVE_INFINITY): Uint8Array[] {
  const value = Buffer.alloc(BATCH_BYTES - 100);
  for (let i = 0; i < value.length; i++) value[i] = (i * 2_654_435_761) >>> 13;
  const one = encodeBatch([{ timestamp: 1_700_000_000_000, key: null, value }]);
  return Array.from({ length: Math.min(Math.floor(BYTES / one.length), most, left) }, (_, offset) => {
    const batch = Buffer.from(one);
    batch.writeBigInt64BE(BigInt(offset), 0);
    return batch;
  });
}

async function ingest(
  engine: StorageEngine,
  id: string,
  batches: readonly Uint8Array[],
  size = BYTES,
): Promise<number> {
  const range = { base: 0, end: batches.length, epoch: 1, state: new Uint8Array(0), uid: id, bytes: size };
  return (await engine.ingest(id, range, chunked(batches))).bytes;
}

/** Joins the batches into chunks of 1 MiB, the size in which core reads them. */
async function* chunked(batches: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  const many = Math.floor(MiB / BATCH_BYTES);
  for (let at = 0; at < batches.length; at += many) yield Buffer.concat(batches.slice(at, at + many));
}

async function readAll(engine: StorageEngine, id: string): Promise<number> {
  const reader = await engine.openReader(id);
  const { committed } = reader.offsets();
  let bytes = 0;
  for (let from = 0; from < committed;) {
    const read = await reader.read(from, { maxBytes: MiB });
    bytes += read.bytes.length;
    from = read.next;
  }
  await reader.close();
  return bytes;
}

async function rateOf(run: () => Promise<number>): Promise<number> {
  const began = performance.now();
  const bytes = await run();
  return bytes / MiB / ((performance.now() - began) / 1000);
}

function report(what: string, ours: string, a: readonly number[], theirs: string, b: readonly number[]): number {
  const ratios = a.map((rate, i) => rate / (b[i] ?? rate));
  console.log(
    `\n${what}: ${ours} ${median([...a]).toFixed(0)} MiB/s, ${theirs} ${median([...b]).toFixed(0)} MiB/s, ratio ${median(ratios).toFixed(2)} (${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)})`,
  );
  return median(ratios);
}

function verdict(what: string, ratio: number): void {
  verdicts.push({ name: `${target.definition.name}: ${what} against plain requests`, ratio });
}

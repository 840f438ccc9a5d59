/**
 * Runs an engine under load until it is killed, reporting each call to its parent before making it and each result on
 * arrival. Reports are written synchronously to a pipe, so the parent can still read them after the kill.
 */
import { writeSync } from 'node:fs';
import {
  type EngineDefinition,
  encodeBatch,
  isStorageError,
  nodeFileSystem,
  noopMetrics,
  openInstance,
  type SegmentWriter,
  type StorageEngine,
  silentLogger,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import type { ChildEvent, Fingerprint } from './history.ts';
import { type MetaReply, RemoteMeta } from './remote-meta.ts';

/**
 * The parent's first message. The engine's module is the first command-line argument and is loaded before this arrives.
 */
export interface ChildStart {
  readonly dir: string;
  readonly config: unknown;
  readonly round: number;
  readonly seed: number;
  /** Segments of earlier rounds whose end is not known. */
  readonly recover: readonly string[];
}

const REPORT_FD = 3;
const CONCURRENT_LOGS = 5;
const MAX_IN_FLIGHT = 8;
/** The child exits after this long, in case its parent hangs. */
const MAX_LIFETIME_MS = 120_000;

// an engine's module has its definition as the default export
const loading = import(process.argv[2] ?? '') as Promise<{ readonly default: EngineDefinition }>;
const meta = new RemoteMeta((message) => process.send?.(message));
process.once('disconnect', () => process.exit(0));
process.once('message', (start: ChildStart) => {
  process.on('message', (reply: MetaReply) => meta.heard(reply));
  void runUnderLoad(start);
});

async function runUnderLoad(start: ChildStart): Promise<void> {
  systemClock.timer(MAX_LIFETIME_MS, () => process.exit(3));
  const { default: definition } = await loading;
  report({ tell: 'opening' });
  const { engine } = await openInstance(definition, {
    instance: 'proven',
    dir: start.dir,
    config: start.config,
    fs: nodeFileSystem,
    lock: lockDirectory,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    metrics: noopMetrics,
    meta,
    signal: new AbortController().signal,
  });
  report({ tell: 'open' });
  const random = new SeededRandom(start.seed);
  const load = new Load(engine, start.round, random);
  const recovered = Promise.all(start.recover.map((id) => load.recover(id)));
  // half of the time, new segments are written while the old ones are being recovered
  if (random.next() < 0.5) await recovered;
  await Promise.all([recovered, ...Array.from({ length: CONCURRENT_LOGS }, (_, log) => load.write(log))]);
}

class Load {
  readonly #engine: StorageEngine;
  readonly #round: number;
  readonly #random: SeededRandom;
  #epochs = 0;
  #batches = 0;

  constructor(engine: StorageEngine, round: number, random: SeededRandom) {
    this.#engine = engine;
    this.#round = round;
    this.#random = random;
  }

  async recover(id: string): Promise<void> {
    report({ tell: 'recover', id });
    try {
      const { end } = await this.#engine.recover(id, { epoch: this.#round * 100_000 + 2 + this.#epochs++ });
      report({ tell: 'ended', id, end });
    } catch (error) {
      if (!isStorageError(error, 'SEGMENT_UNKNOWN', 'SEGMENT_LOST')) throw error;
      report({ tell: 'gone', id });
    }
  }

  /** Writes one segment after another until the process is killed. */
  async write(log: number): Promise<void> {
    for (let generation = 0; ; generation++) {
      const id = `r${this.#round}-${log}-${generation}`;
      const base = log * 1000 + generation;
      report({ tell: 'create', id });
      const writer = await this.#engine.create(id, {
        base,
        epoch: this.#round * 100_000 + 1,
        config: {},
        state: Buffer.from(id),
      });
      report({ tell: 'created', id });
      const flights = await this.#fill(id, writer, base);
      const fate = this.#random.next();
      if (fate < 0.6) report({ tell: 'ended', id, end: (await writer.seal()).end });
      else if (fate < 0.85) await this.recover(id);
      await Promise.all(flights);
      await writer.close();
    }
  }

  /** @returns appends that may still be in flight */
  async #fill(id: string, writer: SegmentWriter, from: number): Promise<readonly Promise<void>[]> {
    let flights: Promise<void>[] = [];
    let base = from;
    let failed = false;
    for (let left = 5 + Math.floor(this.#random.next() * 60); left > 0 && !failed; left--) {
      const { batches, prints, bytes, next } = this.#make(base);
      for (let wait = writer.ready(bytes); wait !== undefined; wait = writer.ready(bytes)) await wait;
      const at = base;
      report({ tell: 'call', id, base: at, prints });
      const flight = writer.append(batches, { base: at }).then(
        (appended) => report({ tell: 'acknowledged', id, base: at, next: appended.next }),
        (error: unknown) => {
          failed = true;
          if (!isStorageError(error)) throw error;
          report({ tell: 'failed', id, base: at, outcome: error.outcome, code: error.code });
        },
      );
      flights.push(flight);
      base = next;
      if (flights.length >= MAX_IN_FLIGHT) {
        await Promise.all(flights.slice(0, MAX_IN_FLIGHT / 2));
        flights = flights.slice(MAX_IN_FLIGHT / 2);
      }
    }
    return flights;
  }

  #make(base: number): { batches: Uint8Array[]; prints: Fingerprint[]; bytes: number; next: number } {
    const batches: Uint8Array[] = [];
    const prints: Fingerprint[] = [];
    let next = base;
    for (let left = this.#random.next() < 0.7 ? 1 : 4; left > 0; left--) {
      const records = 1 + Math.floor(this.#random.next() * 3);
      const name = `${this.#round}/${this.#batches++}/`;
      const size = Math.floor(this.#random.next() ** 6 * 30_000);
      const made = encodeBatch(
        Array.from({ length: records }, (_, i) => ({
          key: null,
          value: Buffer.from(`${name}${i}`.padEnd(size, '.')),
          timestamp: this.#batches,
        })),
        { baseOffset: next },
      );
      batches.push(made);
      prints.push({ crc: Buffer.from(made.buffer, made.byteOffset, made.length).readUInt32BE(17), records });
      next += records;
    }
    return { batches, prints, bytes: batches.reduce((sum, { length }) => sum + length, 0), next };
  }
}

function report(event: ChildEvent): void {
  const line = Buffer.from(`${JSON.stringify(event)}\n`);
  for (let at = 0; at < line.length;) {
    try {
      at += writeSync(REPORT_FD, line, at);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
    }
  }
}

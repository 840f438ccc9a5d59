import { execFile } from 'node:child_process';
import { appendFile, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { memoryParts } from '../support/memory-parts.ts';
import type { Tally } from './tally.ts';

/** One line of the raw data. Memory and disk are in MB. */
export interface Sample {
  readonly hours: number;
  readonly residentMB: number;
  /** Without mapped files. The kernel may drop those, which would hide growth. */
  readonly anonymousMB: number;
  /** Live JavaScript objects, and buffers outside the heap, of all threads. */
  readonly heapMB: number;
  readonly externalMB: number;
  readonly openFiles: number;
  readonly loopDelayP99Ms: number;
  /** Percent of one core. */
  readonly processorPercent: number;
  readonly clientProcessorPercent: number;
  readonly writtenPerSecond: number;
  readonly readPerSecond: number;
  readonly repeated: number;
  readonly lost: number;
  readonly errors: number;
  readonly diskMB: number;
}

export class Samples {
  readonly all: Sample[] = [];
  /** The node's memory account at each sample, in MB. */
  readonly parts: Record<string, number>[] = [];
  readonly #file: string;
  readonly #folder: string;
  readonly #admin: number;
  readonly #tally: Tally;
  readonly #startedAt = performance.now();
  #before = { at: performance.now(), processor: 0, client: process.cpuUsage(), written: 0, read: 0 };

  /** @param folder holds the node's data and its memory reports */
  constructor(file: string, folder: string, admin: number, tally: Tally) {
    this.#file = file;
    this.#folder = folder;
    this.#admin = admin;
    this.#tally = tally;
  }

  async take(): Promise<Sample> {
    const metrics = await (await fetch(`http://127.0.0.1:${this.#admin}/metrics`)).text();
    const metric = (name: string): number => Number(new RegExp(`^${name} (.+)$`, 'm').exec(metrics)?.[1]);
    const parts = await memoryParts(this.#admin);
    const held = await sumOfThreads(join(this.#folder, 'memory'));
    const { stdout } = await promisify(execFile)('du', ['-sm', join(this.#folder, 'data')]).catch((error) => error);
    const before = this.#before;
    const sum = (end: string): number =>
      [...this.#tally.counts].reduce((total, [what, count]) => total + (what.endsWith(end) ? count : 0), 0);
    const now = {
      at: performance.now(),
      processor: metric('process_cpu_seconds_total'),
      client: process.cpuUsage(),
      written: sum('written'),
      read: sum('read'),
    };
    this.#before = now;
    const seconds = (now.at - before.at) / 1000;
    const { user, system } = process.cpuUsage(before.client);
    const sample: Sample = {
      hours: (now.at - this.#startedAt) / 3_600_000,
      residentMB: metric('process_resident_memory_bytes') / 1e6,
      anonymousMB: parts.resident - parts['mapped files'],
      heapMB: held.heapUsed / 1e6,
      externalMB: held.external / 1e6,
      openFiles: metric('process_open_fds'),
      loopDelayP99Ms: metric('nodejs_eventloop_lag_p99_seconds') * 1000,
      processorPercent: (100 * (now.processor - before.processor)) / seconds,
      clientProcessorPercent: (user + system) / 1e4 / seconds,
      writtenPerSecond: (now.written - before.written) / seconds,
      readPerSecond: (now.read - before.read) / seconds,
      repeated: sum('repeated'),
      lost: this.#tally.lostCount,
      errors: this.#tally.errorCount,
      diskMB: Number.parseInt(stdout, 10),
    };
    if (this.all.length === 0) await writeFile(this.#file, `${Object.keys(sample).join()}\n`);
    this.all.push(sample);
    this.parts.push({ hours: sample.hours, ...parts });
    const line = Object.values(sample).map((value) => Number(value.toFixed(3)));
    await appendFile(this.#file, `${line.join()}\n`);
    return sample;
  }
}

async function sumOfThreads(folder: string): Promise<{ heapUsed: number; external: number }> {
  const sum = { heapUsed: 0, external: 0 };
  for (const name of await readdir(folder)) {
    if (!name.endsWith('.json')) continue;
    const { heapUsed, external } = JSON.parse(await readFile(join(folder, name), 'utf8'));
    sum.heapUsed += heapUsed;
    sum.external += external;
  }
  return sum;
}

/** Growth of `key` per hour: the median slope over all pairs of samples, which is robust to single peaks. */
export function slope<Key extends string>(samples: readonly Record<Key | 'hours', number>[], key: Key): number {
  const slopes = samples.flatMap((one, at) =>
    samples.slice(at + 1).map((other) => (other[key] - one[key]) / (other.hours - one.hours)),
  );
  return slopes.toSorted((a, b) => a - b)[slopes.length >> 1] ?? Number.NaN;
}

/**
 * The stream processors. Each is one process for the whole suite, because Java starts slowly. It starts its job at the
 * line `BROKER FOLDER`, and prints the values of the topic `events`. At the next line it stops the job, keeps the
 * job's state in the folder, and prints `stopped`.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect } from 'vitest';
import { kafkaJars } from '../../support/servers/apache-kafka.ts';

export const POLL = { timeout: 300_000, interval: 250 };
export const SPARK_OFFSETS_PER_BATCH = 100_000;
export const JAVA: readonly string[] = ['java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xmx1g'];
export const KAFKA_JARS: string = join(kafkaJars('streams-connect'), '*');

const HOME = join(import.meta.dirname, '../../../.cache/resuming');
const PYTHON = join(HOME, 'python/bin/python');
const LOG_CHARACTERS = 10_000;

export function startJobs(): Record<'spark' | 'faust' | 'streams' | 'flink', Job> {
  const source = (name: string): string => join(import.meta.dirname, name);
  return {
    spark: new Job('spark', [PYTHON, source('spark_job.py'), join(HOME, 'spark/lib/*'), `${SPARK_OFFSETS_PER_BATCH}`]),
    faust: new Job('faust', [PYTHON, source('faust_job.py')]),
    streams: new Job('streams', [...JAVA, '-cp', KAFKA_JARS, source('StreamsJob.java')]),
    flink: new Job('flink', [...JAVA, '-cp', join(HOME, 'flink/lib/*'), source('FlinkJob.java')]),
  };
}

export class Job {
  /** What the latest run has printed. */
  lines: string[] = [];
  /** The tail of standard error. */
  log = '';
  readonly name: string;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #exit: Promise<unknown>;

  constructor(name: string, [program = '', ...words]: readonly string[]) {
    this.name = name;
    const env = { ...process.env, SPARK_LOCAL_IP: '127.0.0.1', SPARK_SUBMIT_OPTS: JAVA.slice(1, 3).join(' ') };
    this.#child = spawn(program, words, { env, detached: true });
    this.#exit = once(this.#child, 'exit');
    createInterface({ input: this.#child.stdout }).on('line', (line) => this.lines.push(line));
    this.#child.stderr.on('data', (text) => {
      this.log = `${this.log}${text}`.slice(-LOG_CHARACTERS);
    });
  }

  /** Runs the job until it has printed the values, and `isDone` has resolved. */
  async run(broker: string, folder: string, values: readonly string[], isDone: () => Promise<void>): Promise<void> {
    this.lines = [];
    this.#child.stdin.write(`${broker} ${join(folder, this.name)}\n`);
    await this.#printed(values);
    await isDone();
    this.#child.stdin.write('\n');
    await this.#printed(['stopped']);
  }

  /** With the processes that it has started. */
  async kill(): Promise<void> {
    if (this.#child.pid !== undefined && this.#child.exitCode === null) process.kill(-this.#child.pid, 'SIGKILL');
    await this.#exit;
  }

  async #printed(values: readonly string[]): Promise<void> {
    const missing = (): string[] => values.filter((value) => !this.lines.includes(value));
    await expect.poll(() => missing().length === 0 || this.#child.exitCode !== null, POLL).toBe(true);
    expect(missing().slice(0, 5), `${this.name} has ended`).toEqual([]);
  }
}

import type { Schemas } from '@robustmq/broker-common/internal/schemas';
import type { Clock } from '@robustmq/core';
import { JobFailed, JobThread, Pace, Semaphore, threadError } from '@robustmq/core/internal/runtime';
import type { EncodedFile, EncodeRequest, EncodeResult, FileEncoder, ShardBatches, SplitResult } from '../data-file.ts';
import type { TableColumns } from '../schema.ts';
import { lookUpSubject } from '../values/subject.ts';
import { observe } from '../values/version-in-force.ts';
import type { BatchInput, FileInput, Job, Results, WorkerData } from './jobs.ts';

export interface EncoderOptions {
  readonly schemas: Pick<Schemas, 'registry'>;
  readonly clock: Clock;
  /** For the thread's buffers. The input of a call should not exceed an eighth of it. */
  readonly memoryBytes: number;
}

const MAX_GROUP_BYTES = 16 * 1024 * 1024;
const COPY_SLICE_MS = 0.5;
const COPY_STEP_BYTES = 128 * 1024;
/** After this long, a job returns the rows that it has, because other tables are waiting. */
const TURN_MS = 3000;
const THREAD = {
  name: 'tables',
  what: 'writing a Parquet file',
  entry: [import.meta.url, 'worker'],
  heap: { maxYoungGenerationSizeMb: 6 },
  tickMs: 10_000,
  timeoutMs: 120_000,
  // longer than the default commit interval, so that an active table keeps the thread
  idleMs: 300_000,
} as const;

/** Writes Parquet in a worker thread. The main thread only copies the input, for one call at a time. */
export class ParquetEncoder implements FileEncoder {
  readonly #options: EncoderOptions;
  readonly #thread: JobThread<Job, unknown>;
  readonly #overdue = new Int32Array(new SharedArrayBuffer(4));
  readonly #turns = new Semaphore(1);

  constructor(options: EncoderOptions) {
    const { clock, memoryBytes } = options;
    const groupBytes = Math.min(memoryBytes / 32, MAX_GROUP_BYTES);
    this.#options = options;
    const workerData: WorkerData = { limits: { groupBytes, outputBytes: memoryBytes / 8 }, overdue: this.#overdue };
    this.#thread = new JobThread({ ...THREAD, clock, workerData });
  }

  /** @throws META_UNAVAILABLE, CLOSED, TIMEOUT, IO_ERROR */
  async encode(request: EncodeRequest): Promise<EncodeResult> {
    const { topic, columns, fallbackTimestamp } = request;
    const found = await lookUpSubject(this.#options.schemas, topic);
    const inForce = found?.subject.isChecked
      ? observe(request.inForce, found.subject, this.#options.clock.wall())
      : undefined;
    return await this.#turns.run(async () => {
      const input =
        'shards' in request
          ? await this.#batchInput(request.shards)
          : { ...(await this.#fileInput(request.runs)), skip: request.skip };
      const job = { kind: 'encode', ...input, columns, subject: found?.subject, inForce, fallbackTimestamp } as const;
      return { ...(await this.#run(job, found?.sourceOf)), inForce };
    });
  }

  /** @throws CLOSED, TIMEOUT, IO_ERROR */
  merge(files: readonly Uint8Array[], columns: TableColumns): Promise<EncodedFile> {
    return this.#turns.run(async () => this.#run({ kind: 'merge', ...(await this.#fileInput(files)), columns }));
  }

  /** @throws CLOSED, TIMEOUT, IO_ERROR */
  split(shards: readonly ShardBatches[]): Promise<SplitResult> {
    return this.#turns.run(async () => this.#run({ kind: 'split', ...(await this.#batchInput(shards)) }));
  }

  /** @throws CLOSED, TIMEOUT, IO_ERROR */
  truncate(file: Uint8Array, columns: TableColumns, ends: readonly number[]): Promise<EncodedFile | undefined> {
    return this.#turns.run(async () => {
      const { files } = await this.#run({ kind: 'truncate', ...(await this.#fileInput([file])), columns, ends });
      return files[0];
    });
  }

  close(): Promise<void> {
    return this.#thread.close();
  }

  /** Takes ownership of the job's input. */
  async #run<J extends Job>(job: J, sourceOf?: (id: number) => unknown): Promise<Results[J['kind']]> {
    Atomics.store(this.#overdue, 0, 0);
    const turn = this.#options.clock.timer(TURN_MS, () => Atomics.store(this.#overdue, 0, 1));
    try {
      const result = await this.#thread.run(job, { transfer: [job.input.buffer], supply: (id) => sourceOf?.(id) });
      return result as Results[J['kind']]; // the worker answers each kind of job with the matching result
    } catch (error) {
      throw error instanceof JobFailed ? threadError(THREAD.what, error.cause) : error;
    } finally {
      turn.cancel();
    }
  }

  async #batchInput(shards: readonly ShardBatches[]): Promise<BatchInput> {
    const input = await this.#concat(shards.map(({ batches }) => batches));
    return { input, shards: shards.map(({ shard, from, batches }) => ({ shard, from, batchCount: batches.length })) };
  }

  async #fileInput(files: readonly Uint8Array[]): Promise<FileInput> {
    return { input: await this.#concat([files]), lengths: files.map(({ length }) => length) };
  }

  /** The parts may be shared with a cache, so they cannot be transferred themselves. */
  async #concat(lists: readonly (readonly Uint8Array[])[]): Promise<Uint8Array<ArrayBuffer>> {
    const pace = new Pace(this.#options.clock, COPY_SLICE_MS);
    const bytes = lists.reduce((sum, parts) => parts.reduce((inner, { length }) => inner + length, sum), 0);
    const all = Buffer.allocUnsafeSlow(bytes);
    let at = 0;
    for (const parts of lists)
      for (const part of parts)
        for (let from = 0; from < part.length; from += COPY_STEP_BYTES) {
          const piece = part.length > COPY_STEP_BYTES ? part.subarray(from, from + COPY_STEP_BYTES) : part;
          all.set(piece, at);
          at += piece.length;
          const turn = pace.step(1 + (piece.length >> 12));
          if (turn !== undefined) await turn;
        }
    return all;
  }
}

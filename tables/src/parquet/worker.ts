/** The encoder's thread. The schema libraries are loaded when the first topic needs them. */
import { constants, getPriority, setPriority } from 'node:os';
import { workerData } from 'node:worker_threads';
import { ask, type JobRequest, onRequest, respond } from '@robustmq/core/internal/job-worker';
import type { EncodedFile } from '../data-file.ts';
import type { ValueDecoder } from '../values/value-decoder.ts';
import { encode } from './encode.ts';
import { FileWriter } from './file-writer.ts';
import { free } from './growing-buffer.ts';
import {
  type EncodeJob,
  type Job,
  type MergeJob,
  partsOf,
  type Results,
  type TruncateJob,
  type WorkerData,
} from './jobs.ts';
import { layoutOf } from './layout.ts';
import { recordsOf } from './log-records.ts';
import { appendFile, appendRowsBelow } from './merge.ts';
import { splitIntoRuns } from './runs.ts';

/** On a saturated core, this leaves the thread about a quarter of the time. */
const NICE_INCREMENT = 5;

const data: WorkerData = workerData;

lowerPriority();
onRequest(serve);

function lowerPriority(): void {
  // only on Linux does a priority belong to the thread and not to the process
  if (process.platform !== 'linux') return;
  try {
    setPriority(Math.min(getPriority() + NICE_INCREMENT, constants.priority.PRIORITY_LOW));
  } catch {
    // a sandbox may forbid the call
  }
}

async function serve({ id, job }: JobRequest<Job>): Promise<void> {
  try {
    const result = await run(id, job);
    const outputs = 'files' in result ? result.files : 'runs' in result ? result.runs : [result];
    const buffers = outputs.map(({ content }) => content.buffer);
    respond(
      { id, result },
      buffers.filter((buffer) => buffer instanceof ArrayBuffer),
    );
  } catch (error) {
    respond({ id, error });
  }
  free(job.input);
}

async function run(id: number, job: Job): Promise<Results[Job['kind']]> {
  if (job.kind === 'split') return splitIntoRuns(recordsOf(job), data.limits.outputBytes);
  if (job.kind === 'truncate') return truncate(job);
  return job.kind === 'merge' ? merge(job) : await encode(job, data, await decoderFor(id, job));
}

function merge(job: MergeJob): EncodedFile {
  const writer = new FileWriter(layoutOf(job.columns.schema.fields));
  for (const file of partsOf(job)) appendFile(writer, file, data.limits.groupBytes);
  return writer.finish();
}

function truncate({ input, columns, ends }: TruncateJob): Results['truncate'] {
  const writer = new FileWriter(layoutOf(columns.schema.fields));
  return { files: appendRowsBelow(writer, input, ends) ? [writer.finish()] : [] };
}

async function decoderFor(id: number, { subject, columns, inForce }: EncodeJob): Promise<ValueDecoder | undefined> {
  if (subject === undefined) return undefined;
  const { ValueDecoder } = await import('../values/value-decoder.ts');
  return new ValueDecoder(subject, columns, (schemaId) => ask(id, schemaId), inForce);
}

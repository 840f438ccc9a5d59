/** The encoder's thread. The schema libraries are loaded when the first topic needs them. */
import { constants, getPriority, setPriority } from 'node:os';
import { parentPort, workerData } from 'node:worker_threads';
import type { Source } from '@robustmq/broker-common/internal/schemas';
import type { EncodedFile } from '../data-file.ts';
import type { ValueDecoder } from '../values/value-decoder.ts';
import { encode } from './encode.ts';
import { FileWriter } from './file-writer.ts';
import { free } from './growing-buffer.ts';
import type { Answer, EncodeJob, Job, MergeJob, Request, WorkerData } from './jobs.ts';
import { layoutOf } from './layout.ts';
import { appendFile } from './merge.ts';

/** On a saturated core, this leaves the thread about a quarter of the time. */
const NICE_INCREMENT = 5;

const data: WorkerData = workerData;
let onSource: ((source: Source | undefined) => void) | undefined;

lowerPriority();
parentPort?.on('message', (request: Request) => {
  if (request.kind === 'source') onSource?.(request.source);
  else void serve(request);
});

function lowerPriority(): void {
  // only on Linux does a priority belong to the thread and not to the process
  if (process.platform !== 'linux') return;
  try {
    setPriority(Math.min(getPriority() + NICE_INCREMENT, constants.priority.PRIORITY_LOW));
  } catch {
    // a sandbox may forbid the call
  }
}

async function serve(job: Job): Promise<void> {
  try {
    const result = job.kind === 'merge' ? merge(job) : await encode(job, data, await decoderFor(job));
    const buffers = ('files' in result ? result.files : [result]).map(({ content }) => content.buffer);
    parentPort?.postMessage(
      { result } satisfies Answer,
      buffers.filter((buffer) => buffer instanceof ArrayBuffer),
    );
  } catch (error) {
    parentPort?.postMessage({ error } satisfies Answer);
  }
  free(job.input);
}

function merge({ input, lengths, columns }: MergeJob): EncodedFile {
  const writer = new FileWriter(layoutOf(columns.schema.fields));
  let at = 0;
  for (const length of lengths) {
    appendFile(writer, input.subarray(at, at + length), data.limits.groupBytes);
    at += length;
  }
  return writer.finish();
}

async function decoderFor({ subject, columns, inForce }: EncodeJob): Promise<ValueDecoder | undefined> {
  if (subject === undefined) return undefined;
  const { ValueDecoder } = await import('../values/value-decoder.ts');
  return new ValueDecoder(subject, columns, requestSource, inForce);
}

function requestSource(id: number): Promise<Source | undefined> {
  return new Promise((resolve) => {
    onSource = resolve;
    parentPort?.postMessage({ needs: id } satisfies Answer);
  });
}

/** The worker thread that compiles and runs users' schemas. The library for each schema type is loaded on first use. */
import { createHash } from 'node:crypto';
import { workerData } from 'node:worker_threads';
import { ask, type JobRequest, onRequest, respond, startStep } from '@robustmq/core/internal/job-worker';
import { printJson } from './decoded.ts';
import type { Format, Source } from './format.ts';
import { JobQueue } from './job-queue.ts';
import type { ClientJob, ComparedPayload, Job, PackedPayloads, PayloadRun, Recall, Results } from './jobs.ts';
import type { SchemaType } from './schema.ts';
import { type ComparedVersion, VersionHistory, type VersionReading } from './version-history.ts';

interface LoadedSchema {
  readonly type: SchemaType;
  readonly format: Format<unknown>;
  readonly schema: unknown;
}

/** `characters`: the length of the source. */
type CompileResult = (LoadedSchema | { readonly error: string }) & { readonly characters: number };

const FORMATS: Readonly<Record<SchemaType, () => Promise<{ format: Format<unknown> }>>> = {
  AVRO: () => import('./avro/format.ts'),
  JSON: () => import('./json/format.ts'),
  PROTOBUF: () => import('./protobuf/format.ts'),
};

/** Messages are truncated, because they quote user input. */
const MAX_MESSAGE_LENGTH = 400;
const MAX_CONFLICTS = 10;
/** Limit on the total source length of the schemas that stay compiled. */
const MAX_CACHED_CHARACTERS = 8_388_608;

const { keptSchemas, compileMs }: { keptSchemas: number; compileMs: number } = workerData;
const queue = new JobQueue<JobRequest<ClientJob>>();
/** Least recently used first. */
const schemas = new Map<number, CompileResult>();
let cachedCharacters = 0;
let onJob: (() => void) | undefined;

const drainPort = onRequest(receive);
for (;;) {
  drainPort(); // so that every job that has arrived is considered
  const request = queue.take();
  if (request !== undefined) await serve(request);
  else
    await new Promise<void>((resolve) => {
      onJob = resolve;
    });
}

function receive(request: JobRequest<ClientJob> | Recall): void {
  if ('recall' in request) for (const { id } of queue.remove(request.recall)) respond({ id, result: null });
  else {
    queue.add(request.job.client, request);
    onJob?.();
    onJob = undefined;
  }
}

async function serve({ id, job: { job, limitMs } }: JobRequest<ClientJob>): Promise<void> {
  const keys = new Set(keysOf(job));
  for (const key of keys) {
    const compiled = schemas.get(key) ?? (await compile(id, key));
    schemas.delete(key);
    if (compiled !== undefined) schemas.set(key, compiled);
  }
  startStep(id, limitMs);
  try {
    respond({ id, result: run(job) });
  } catch (error) {
    respond({ id, error: messageOf(error) });
  }
  evict(Math.max(keptSchemas, keys.size));
}

function keysOf(job: Job): Iterable<number> {
  if (job.kind === 'decode') return [...job.runs, ...[...listsOf(job)].flat()].map(({ key }) => key);
  if (job.kind === 'check') return job.runs.map(({ key }) => key);
  return job.kind === 'conflicts' ? [job.reader, job.writer] : [job.key];
}

function listsOf({ runs }: PackedPayloads): Set<NonNullable<PayloadRun['versions']>> {
  return new Set(runs.map(({ versions }) => versions).filter((list) => list !== undefined));
}

async function compile(id: number, key: number): Promise<CompileResult | undefined> {
  const source = await ask<Source | undefined>(id, key);
  if (source === undefined) return undefined;
  const { format } = await FORMATS[source.type]();
  const characters = source.imports.reduce((sum, one) => sum + one.schema.length, source.schema.length);
  cachedCharacters += characters;
  startStep(id, compileMs);
  try {
    return { type: source.type, format, schema: format.compile(source), characters };
  } catch (error) {
    return { error: messageOf(error), characters };
  }
}

function evict(kept: number): void {
  for (const [key, { characters }] of schemas) {
    if (schemas.size <= kept && cachedCharacters <= MAX_CACHED_CHARACTERS) return;
    schemas.delete(key);
    cachedCharacters -= characters;
  }
}

function run(job: Job): Results[Job['kind']] {
  switch (job.kind) {
    case 'forms': {
      const { format, schema } = getLoaded(job.key);
      const { exact, normal } = format.forms(schema);
      return { exact: digestOf(exact), normal: digestOf(normal) };
    }
    case 'render': {
      const { format, schema } = getLoaded(job.key);
      return format.render?.(schema, job.as) ?? '';
    }
    case 'conflicts': {
      const { format, schema: reader } = getLoaded(job.reader);
      const conflicts = format.conflicts({ reader, writer: getLoaded(job.writer).schema });
      return conflicts.slice(0, MAX_CONFLICTS).map(messageOf);
    }
    case 'check': {
      const reasons = mapPayloads(job, ({ format, schema }, payload, { isFramed }) =>
        format.findMismatch(schema, payload, isFramed),
      );
      const mismatches = new Map<number, string>();
      for (const [index, reason] of reasons.entries())
        if (reason !== undefined) mismatches.set(index, messageOf(reason));
      return mismatches;
    }
    case 'decode': {
      const decoders = new Map([...listsOf(job)].map((list) => [list, plainDecoder(list, job.maxCharacters)]));
      return mapPayloads(job, ({ format, schema }, payload, { isFramed, versions }) => {
        const decode = versions && decoders.get(versions);
        return decode?.(payload) ?? printJson(format.decode(schema, payload, isFramed), job.maxCharacters);
      });
    }
  }
}

/** Decodes with the first version that fits. If none does, it throws the reason of the first. */
function plainDecoder(
  list: NonNullable<PayloadRun['versions']>,
  maxCharacters: number,
): (payload: Uint8Array) => ComparedPayload {
  let versions: ComparedVersion[] | undefined;
  let history: VersionHistory | undefined;
  return (payload) => {
    versions ??= list.map(({ key, version }) => {
      const { type, format, schema } = getLoaded(key);
      return {
        version,
        type,
        read: (bytes) => format.decode(schema, bytes, false),
        outline: () => format.outline?.(schema),
      };
    });
    history ??= new VersionHistory(versions);
    const reading = firstReading(versions, payload);
    const rival = history.rivalOf(reading, payload);
    const print = ({ version, value }: VersionReading) => ({ version, ...printJson(value, maxCharacters) });
    return { ...print(reading), ...(rival && { rival: print(rival) }) };
  };
}

function firstReading(versions: readonly ComparedVersion[], payload: Uint8Array): VersionReading {
  let reason: unknown;
  let mayBeJson = true;
  for (const { version, type, read } of versions)
    try {
      if (mayBeJson || type !== 'JSON') return { version, value: read(payload) };
    } catch (thrown) {
      reason ??= thrown;
      mayBeJson &&= type !== 'JSON';
    }
  throw reason;
}

/** If `handle` throws, the message becomes the payload's result. */
function mapPayloads<Result>(
  { bytes: { buffer, byteOffset }, lengths, runs }: PackedPayloads,
  handle: (schema: LoadedSchema, payload: Uint8Array, run: PayloadRun) => Result,
): (Result | string)[] {
  const results: (Result | string)[] = [];
  let at = byteOffset;
  for (const run of runs)
    for (let left = run.count; left > 0; left--) {
      const payload = new Uint8Array(buffer, at, lengths[results.length]);
      at += payload.length;
      try {
        results.push(handle(getLoaded(run.key), payload, run));
      } catch (thrown) {
        results.push(messageOf(thrown));
      }
    }
  return results;
}

function getLoaded(key: number): LoadedSchema {
  const found = schemas.get(key) ?? { error: 'a schema that it refers to has been deleted' };
  if ('error' in found) throw new Error(found.error);
  return found;
}

function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

function messageOf(thrown: unknown): string {
  return (thrown instanceof Error ? thrown.message : `${thrown}`).slice(0, MAX_MESSAGE_LENGTH);
}

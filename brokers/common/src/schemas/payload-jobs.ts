/** Groups payloads into jobs for a schema worker. */
import type { PackedPayloads, PayloadRun } from './jobs.ts';
import { SCHEMA_LIMITS, type StoredSchema, workerKeyOf } from './schema.ts';

/** One way to read a key or value: with this schema, and with or without a preceding schema id. */
export interface Interpretation {
  readonly schema: StoredSchema;
  readonly bytes: Uint8Array;
  readonly isFramed: boolean;
  readonly subject: string;
  readonly version: number;
  /** All versions that may have written a payload without a schema id, beginning with this one. */
  readonly versions?: readonly Candidate[];
  /** Why yet another version may have written it. */
  readonly doubt?: string | undefined;
}

export interface Candidate extends Pick<Interpretation, 'schema' | 'subject' | 'version'> {
  /** Its version in the topic's subject. The reader may see it only under another one. */
  readonly order: number;
}

/** Limits of one job. A single payload may be larger. */
export const JOB_LIMITS = { bytes: 1_048_576, payloads: 1000 } as const;

export function jobsOf<Reading extends Interpretation>(readings: readonly Reading[]): Reading[][] {
  const jobs: Reading[][] = [];
  let bytes = 0;
  for (const reading of readings) {
    const job = jobs.at(-1);
    bytes += reading.bytes.length;
    if (job !== undefined && bytes <= JOB_LIMITS.bytes && job.length < JOB_LIMITS.payloads) job.push(reading);
    else {
      jobs.push([reading]);
      bytes = reading.bytes.length;
    }
  }
  return jobs;
}

/** The payloads of one job, the schemas that it needs, and its time limit. */
export function pack(readings: readonly Interpretation[]): {
  readonly packed: PackedPayloads;
  readonly schemas: readonly StoredSchema[];
  readonly limitMs: number;
} {
  // copy, because sending a view to the thread would send its whole buffer
  const bytes = new Uint8Array(readings.reduce((sum, one) => sum + one.bytes.length, 0));
  const schemas = new Set<StoredSchema>();
  const lengths = new Uint32Array(readings.length);
  const runs: PayloadRun[] = [];
  // payloads share their list, which is then sent and prepared once
  const lists = new Map<Interpretation['versions'], PayloadRun['versions']>();
  let at = 0;
  let index = 0;
  for (const { schema, bytes: payload, isFramed, versions } of readings) {
    bytes.set(payload, at);
    at += payload.length;
    lengths[index++] = payload.length;
    if (versions !== undefined && !lists.has(versions)) {
      for (const one of versions) schemas.add(one.schema);
      lists.set(
        versions,
        versions.map((one) => ({ key: workerKeyOf(one.schema), version: one.order })),
      );
    }
    const list = versions && lists.get(versions);
    const last = runs.at(-1);
    const key = workerKeyOf(schema);
    if (last?.key === key && last.isFramed === isFramed && last.versions === list) {
      last.count++;
      continue;
    }
    schemas.add(schema);
    runs.push({ count: 1, key, isFramed, ...(list && { versions: list }) });
  }
  return {
    packed: { bytes, lengths, runs },
    schemas: [...schemas],
    limitMs: SCHEMA_LIMITS.checkMs * Math.max(1, Math.ceil(bytes.length / JOB_LIMITS.bytes)),
  };
}

import type { CheckedRecord, Clock, SchemaClient, Topic } from '@robustmq/core';
import { SchemaMismatch, type SchemaViolation } from '@robustmq/core/internal/broker';
import { JobFailed, Pace } from '@robustmq/core/internal/runtime';
import { type SchemaCatalog, versionsIn } from './catalog.ts';
import { frameOf, type Side } from './framing.ts';
import { type Interpretation, JOB_LIMITS, jobsOf, pack } from './payload-jobs.ts';
import type { Subject } from './schema.ts';
import { SharedChecks } from './shared-checks.ts';
import type { SchemaStore } from './store.ts';
import { SchemaThread } from './thread.ts';
import { subjectOf } from './topic-subjects.ts';

/** One way of interpreting a record's key or value: with or without a schema id. */
interface Attempt extends Interpretation {
  readonly index: number;
  readonly side: Side;
  /** What to try if this does not match. */
  readonly fallback?: Attempt | undefined;
  /** Why an earlier interpretation failed. The first reason is the one reported. */
  readonly reason?: string;
}

/** Returns the first interpretation of a payload, or why there is none. */
type Interpreter = (index: number, bytes: Uint8Array, headers: CheckedRecord['headers']) => Attempt | string;

const SIDES: readonly Side[] = ['key', 'value'];

/** Validates records against the subjects configured for their topic. */
export class RecordCheck {
  /** Awaited when the schema with this guid has accepted a value without a schema id. */
  onPlainValue: ((topic: Topic, guid: string) => Promise<unknown> | undefined) | undefined;
  readonly #store: SchemaStore;
  readonly #catalog: SchemaCatalog;
  readonly #thread: SchemaThread;
  readonly #clock: Clock;
  readonly #shared = new SharedChecks((topic, records, client) => this.#mismatchesOfSlice(topic, records, client));
  /** For each subject: the version numbers that are not deleted, by schema id, and the schema id of the latest. */
  readonly #live = new WeakMap<Subject, { readonly versions: Map<number, number>; readonly latest: number }>();

  constructor(store: SchemaStore, catalog: SchemaCatalog, clock: Clock) {
    this.#store = store;
    this.#catalog = catalog;
    this.#thread = new SchemaThread(clock);
    this.#clock = clock;
  }

  /** @throws SchemaMismatch; TIMEOUT, META_UNAVAILABLE, BACKPRESSURE, CLOSED */
  async check(topic: Topic, records: readonly CheckedRecord[], client?: SchemaClient): Promise<void> {
    const { revision } = this.#store;
    const only = records.length === 1 ? records[0] : undefined;
    let violations = await (only ? this.#shared.check(topic, only, client) : this.#mismatches(topic, records, client));
    if (violations.length === 0) return;
    // the client may have registered its schema with another node a moment ago
    await this.#store.catchUp();
    if (this.#store.revision !== revision) violations = await this.#mismatches(topic, records, client);
    if (violations.length > 0) throw new SchemaMismatch(topic.name, violations);
  }

  async close(): Promise<void> {
    await this.#thread.close();
  }

  async #mismatches(
    topic: Topic,
    records: readonly CheckedRecord[],
    client?: SchemaClient,
  ): Promise<SchemaViolation[]> {
    if (records.length <= JOB_LIMITS.payloads) return await this.#mismatchesOfSlice(topic, records, client);
    const pace = new Pace(this.#clock);
    const violations: SchemaViolation[] = [];
    for (let first = 0; first < records.length; first += JOB_LIMITS.payloads) {
      const found = await this.#mismatchesOfSlice(topic, records.slice(first, first + JOB_LIMITS.payloads), client);
      for (const { index, reason } of found) violations.push({ index: first + index, reason });
      await pace.turn();
    }
    return violations;
  }

  async #mismatchesOfSlice(
    topic: Topic,
    records: readonly CheckedRecord[],
    client?: SchemaClient,
  ): Promise<SchemaViolation[]> {
    const reasons = new Map<number, string>();
    const refuse = (index: number, side: Side, reason: string): void => {
      if (!reasons.has(index)) reasons.set(index, `the ${side} ${reason}`);
    };
    const attempts: Attempt[] = [];
    let plainGuid: string | undefined;
    for (const side of SIDES) {
      const subject = subjectOf(topic, side);
      if (subject === undefined) continue;
      const interpret = this.#interpreterFor(topic, subject, side);
      records.forEach(({ [side]: payload, headers }, index) => {
        // a missing key or a tombstone is not checked
        if (!payload) return;
        const attempt = interpret(index, payload, headers);
        if (typeof attempt === 'string') refuse(index, side, attempt);
        else attempts.push(attempt);
      });
    }
    while (attempts.length > 0)
      for (const job of jobsOf(attempts.splice(0))) {
        const mismatches = await this.#run(job, client);
        job.forEach(({ index, side, schema, isFramed, subject, version, fallback, reason }, at) => {
          if (mismatches.has(at)) {
            reason ??= `does not fit version ${version} of ${subject}: ${mismatches.get(at)}`;
            if (fallback === undefined) refuse(index, side, reason);
            else attempts.push({ ...fallback, reason });
          } else if (side === 'value' && !isFramed) plainGuid = schema.guid;
        });
      }
    if (plainGuid !== undefined) await this.onPlainValue?.(topic, plainGuid);
    return [...reasons].map(([index, reason]) => ({ index, reason })).toSorted((a, b) => a.index - b.index);
  }

  #interpreterFor({ settings: { schemaFraming = 'any' } }: Topic, subject: string, side: Side): Interpreter {
    const { versions, latest } = this.#liveVersionsOf(subject);
    const latestSchema = this.#catalog.find(latest);
    const latestVersion = versions.get(latest);
    if (latestSchema === undefined || latestVersion === undefined)
      return () => `must fit subject ${subject}, which has no schema`;
    // only a plain Avro payload can begin with bytes that happen to look like a schema id
    const mayBePlain = schemaFraming === 'any' && latestSchema.type === 'AVRO';
    return (index, bytes, headers) => {
      const plain = { index, side, subject, schema: latestSchema, version: latestVersion, bytes, isFramed: false };
      const frame = schemaFraming === 'plain' ? undefined : frameOf(bytes, side, headers);
      if (frame === undefined) return schemaFraming === 'confluent' ? 'does not begin with a schema id' : plain;
      const fallback = mayBePlain && !frame.isInHeader ? plain : undefined;
      const schema =
        typeof frame.id === 'number'
          ? this.#catalog.find(frame.id)
          : this.#store.allWithGuid(frame.id).find(({ id }) => versions.has(id));
      const version = schema && versions.get(schema.id);
      if (schema !== undefined && version !== undefined)
        return { index, side, subject, schema, version, bytes: frame.body, isFramed: true, fallback };
      const reason = `has the schema id ${frame.id}, which is not a version of ${subject}`;
      return fallback === undefined ? reason : { ...fallback, reason };
    };
  }

  #liveVersionsOf(name: string): { readonly versions: Map<number, number>; readonly latest: number } {
    const subject = this.#store.subjects.get(name) ?? { name, versions: [] };
    let live = this.#live.get(subject);
    if (live === undefined) {
      const all = versionsIn(subject);
      live = { versions: new Map(all.map(({ id, version }) => [id, version])), latest: all.at(-1)?.id ?? 0 };
      this.#live.set(subject, live);
    }
    return live;
  }

  async #run(readings: readonly Interpretation[], client?: SchemaClient): Promise<ReadonlyMap<number, string>> {
    const { packed, schemas, limitMs } = pack(readings);
    const keyed = schemas.map((schema) => this.#catalog.keyed(schema));
    try {
      return await this.#thread.run({ kind: 'check', ...packed }, keyed, limitMs, client);
    } catch (error) {
      if (!(error instanceof JobFailed)) throw error;
      return new Map(readings.map((_, at) => [at, `it can't be checked: ${error.message}`]));
    }
  }
}

import type { CheckedRecord, Clock, SchemaClient, Topic } from '@robustmq/core';
import { errorMessage, Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import type { SchemaCatalog } from './catalog.ts';
import { type Frame, frameOf, type Side } from './framing.ts';
import type { ComparedPayload, PrintedPayload } from './jobs.ts';
import { type Candidate, type Interpretation, jobsOf, pack } from './payload-jobs.ts';
import { plainVersionsOf } from './plain-versions.ts';
import { SCHEMA_LIMITS, type SchemaType, type StoredSchema } from './schema.ts';
import { SourceIds } from './source-ids.ts';
import type { SchemaStore } from './store.ts';
import { SchemaThread } from './thread.ts';
import { subjectOf } from './topic-subjects.ts';

/** A record's key or value. */
export interface EncodedPayload {
  readonly side: Side;
  readonly bytes: Uint8Array;
  readonly headers?: CheckedRecord['headers'];
  /** Whether a mirror copied the record, if its offset is known. */
  readonly isCopied?: boolean;
}

export interface DecodeOptions {
  /** Its `keySchema` and `valueSchema` apply to payloads without a schema id. */
  readonly topic: Topic | undefined;
  readonly client: SchemaClient | undefined;
  /** Longer JSON is truncated. */
  readonly maxCharacters: number;
  mayDescribe(subject: string): boolean;
}

export type DecodedPayload =
  | (PrintedPayload & { readonly type: SchemaType; readonly subject: string; readonly version: number })
  | { readonly error: string };

/** The interpretations that remain to be tried, and the result so far. */
interface Attempt {
  readonly readings: Interpretation[];
  result: DecodedPayload | undefined;
}

interface Outcome {
  readonly result: DecodedPayload;
  /** False if the payload does not fit, so that the next interpretation may be tried. */
  readonly isFinal: boolean;
}

type Found = Omit<Interpretation, 'bytes' | 'isFramed'>;

type Find = (id: Frame['id'], preferred: string | undefined, framed?: EncodedPayload) => Promise<Found | string>;

/** The versions for the payloads without a schema id, and why others are missing. */
interface Plain {
  readonly versions: readonly Candidate[];
  readonly doubt: string | undefined;
  readonly reasons: readonly string[];
}

/** A job gets its time limit once more for each this many schemas, because a payload may be tried with all of them. */
const SCHEMAS_PER_LIMIT = 50;
const CATCH_UP_MS = 1000;
/** How long one request waits for the registries of sources. */
const SOURCES_MS = 3000;

/** Decodes keys and values with the schemas that the reader may see, in a thread that producers do not share. */
export class RecordDecoder {
  /** Shared with the registry. */
  readonly ids: SourceIds;
  readonly #store: SchemaStore;
  readonly #catalog: SchemaCatalog;
  readonly #thread: SchemaThread;
  readonly #clock: Clock;

  constructor(store: SchemaStore, catalog: SchemaCatalog, clock: Clock) {
    this.ids = new SourceIds(store);
    this.#store = store;
    this.#catalog = catalog;
    this.#thread = new SchemaThread(clock, 100);
    this.#clock = clock;
  }

  /** One result for each payload: JSON, the reason why there is none, or undefined if no schema applies. */
  async decode(payloads: readonly EncodedPayload[], options: DecodeOptions): Promise<(DecodedPayload | undefined)[]> {
    // the schema may have been registered with another node a moment ago; without Meta, the known schemas still work
    await settlesWithin(
      this.#clock,
      CATCH_UP_MS,
      this.#store.catchUp().catch(() => {}),
    );
    const until = this.#clock.monotonic() + SCHEMA_LIMITS.decodeMs;
    const attempts = await this.#plan(payloads, options);
    for (let open = attempts; ;) {
      open = open.filter(({ readings }) => readings.length > 0);
      if (open.length === 0) return attempts.map(({ result }) => result);
      const results: Outcome[] = [];
      for (const job of jobsOf(open.flatMap(({ readings }) => readings.shift() ?? [])))
        results.push(...(await this.#run(job, options, until)));
      for (const [at, attempt] of open.entries()) {
        const { result, isFinal } = results[at] ?? {};
        if (isFinal) Object.assign(attempt, { result, readings: [] });
        else attempt.result ??= result;
      }
    }
  }

  async close(): Promise<void> {
    await this.#thread.close();
  }

  async #plan(payloads: readonly EncodedPayload[], options: DecodeOptions): Promise<Attempt[]> {
    const pace = new Pace(this.#clock);
    const known = new Map<string, Found | string>();
    const until = this.#clock.monotonic() + SOURCES_MS;
    const find: Find = async (id, preferred, framed) => {
      const key = `${id} ${framed !== undefined} ${framed?.isCopied} ${preferred}`;
      let found = known.get(key) ?? (await this.#find(id, preferred, options, pace));
      if (!known.has(key) && framed && framed.isCopied !== false && typeof id === 'number' && typeof found !== 'string')
        found = (await this.#doubtAbout(id, options.topic, framed.isCopied, until)) ?? found;
      known.set(key, found);
      return found;
    };
    const bySubject = new Map<string, Plain>();
    const attempts: Attempt[] = [];
    for (const payload of payloads) {
      attempts.push(await this.#attemptFor(payload, options.topic, find, bySubject));
      await pace.turn();
    }
    return attempts;
  }

  async #attemptFor(
    payload: EncodedPayload,
    topic: Topic | undefined,
    find: Find,
    bySubject: Map<string, Plain>,
  ): Promise<Attempt> {
    const { side, bytes, headers } = payload;
    const subject = topic && subjectOf(topic, side);
    const framing = topic?.settings.schemaFraming;
    const frame = frameOf(bytes, side, headers);
    const reasons: string[] = [];
    const interpret = (found: Found | string, body: Uint8Array, isFramed: boolean): Interpretation[] => {
      if (typeof found !== 'string' && body.length <= SCHEMA_LIMITS.decodedBytes)
        return [{ ...found, bytes: body, isFramed }];
      reasons.push(typeof found === 'string' ? found : `it is larger than ${SCHEMA_LIMITS.decodedBytes} bytes`);
      return [];
    };
    const owner = subject ?? (topic && `${topic.name}-${side}`);
    const framed = frame === undefined ? [] : interpret(await find(frame.id, owner, payload), frame.body, true);
    const plain: Interpretation[] = [];
    // a schema id in a header is never a coincidence
    if (subject !== undefined && frame?.isInHeader !== true) {
      const found = bySubject.get(subject) ?? (await this.#plainOf(subject, find));
      bySubject.set(subject, found);
      const { versions, doubt } = found;
      reasons.push(...found.reasons);
      if (versions[0] !== undefined) plain.push(...interpret({ ...versions[0], versions, doubt }, bytes, false));
    }
    // plain Avro can begin with bytes that look like a schema id, so prefer what the topic's check would accept
    const isFramedFirst = framing === 'confluent' || (framing !== 'plain' && framed[0]?.subject === subject);
    const [error] = reasons;
    return {
      readings: isFramedFirst ? [...framed, ...plain] : [...plain, ...framed],
      result: error === undefined ? undefined : { error },
    };
  }

  async #plainOf(name: string, find: Find): Promise<Plain> {
    const subject = this.#store.subjects.get(name) ?? { name, versions: [] };
    const { versions, doubt } = plainVersionsOf(subject, (id) => this.#catalog.sizeOf(id));
    const all: (Candidate | string)[] = versions.length === 0 ? [`the subject ${name} has no schema`] : [];
    for (const { id, version } of versions) {
      const found = await find(id, name);
      all.push(typeof found === 'string' ? found : { ...found, order: version });
    }
    const reasons = all.filter((one) => typeof one === 'string');
    const hidden = reasons.length > 0 ? `you may not use every version of ${name}` : undefined;
    return { versions: all.filter((one) => typeof one !== 'string'), doubt: doubt ?? hidden, reasons };
  }

  /** The schema under a subject that the reader may describe, or the reason why there is none. */
  async #find(
    id: Frame['id'],
    preferred: string | undefined,
    { mayDescribe }: DecodeOptions,
    pace: Pace,
  ): Promise<Found | string> {
    const schema = this.#catalog.find(id);
    if (schema === undefined) return `the registry has no schema ${id}`;
    const holders = this.#catalog.subjectsWith(schema.id);
    for (const subject of preferred !== undefined && holders.has(preferred) ? [preferred, ...holders] : holders) {
      await pace.step();
      if (!mayDescribe(subject)) continue;
      const hidden = this.#referencedSubjects(schema).find((name) => !mayDescribe(name));
      if (hidden !== undefined) return `you may not describe every subject that schema ${id} refers to`;
      const [use] = this.#catalog.usesIn(subject, schema.id, { deleted: true }).slice(-1);
      if (use !== undefined) return { schema, ...use };
    }
    return `you may not describe any subject of schema ${id}`;
  }

  /** Why the id in a record of this topic may stand for another schema than ours. */
  async #doubtAbout(
    id: number,
    topic: Topic | undefined,
    isCopied: boolean | undefined,
    until: number,
  ): Promise<string | undefined> {
    const check = async () =>
      topic ? this.ids.check(id, topic, isCopied ?? this.ids.mayBeCopied(id, topic)) : this.ids.checkKnown(id);
    const checked = check().then(() => undefined, errorMessage);
    const isInTime = await settlesWithin(this.#clock, Math.max(1, until - this.#clock.monotonic()), checked);
    return isInTime ? checked : `the source's registry has not confirmed schema ${id} yet`;
  }

  /** Directly or indirectly. A decoded value shows their field names. */
  #referencedSubjects(root: StoredSchema): string[] {
    const schemas = new Set([root]);
    const subjects = new Set<string>();
    for (const { references } of schemas)
      for (const { subject, version } of references) {
        subjects.add(subject);
        schemas.add(this.#catalog.find(this.#catalog.findVersion(subject, version)?.id ?? 0) ?? root);
      }
    return [...subjects];
  }

  async #run(readings: readonly Interpretation[], options: DecodeOptions, until: number): Promise<Outcome[]> {
    const fail = (error: string): Outcome[] => readings.map(() => ({ result: { error }, isFinal: true }));
    if (this.#clock.monotonic() > until)
      return fail(`the request has used its ${SCHEMA_LIMITS.decodeMs} ms for decoding`);
    const { packed, schemas, limitMs } = pack(readings);
    const job = { kind: 'decode', ...packed, maxCharacters: options.maxCharacters } as const;
    const keyed = schemas.map((schema) => this.#catalog.keyed(schema));
    try {
      const results = await this.#thread.run(
        job,
        keyed,
        limitMs * Math.ceil(keyed.length / SCHEMAS_PER_LIMIT),
        options.client,
      );
      return readings.map((reading, at) => outcomeOf(reading, results[at] ?? ''));
    } catch (error) {
      return fail(errorMessage(error));
    }
  }
}

function outcomeOf(reading: Interpretation, decoded: ComparedPayload | string): Outcome {
  if (typeof decoded === 'string')
    return {
      result: { error: `it does not fit version ${reading.version} of ${reading.subject}: ${decoded}` },
      isFinal: false,
    };
  const { rival, version: fitting, ...printed } = decoded;
  const numbered = (wanted: number | undefined) => reading.versions?.find(({ order }) => order === wanted);
  const { schema, subject, version } = numbered(fitting) ?? reading;
  const doubt = schema.type === 'JSON' ? undefined : reading.doubt;
  const reason = rival === undefined ? doubt : `the versions of ${subject} disagree`;
  if (reason === undefined) return { result: { type: schema.type, subject, version, ...printed }, isFinal: true };
  const quote = ({ json, isTruncated }: PrintedPayload): string => (isTruncated ? `${json}…` : json);
  let error = `it has no schema id, and ${reason}: version ${version} reads ${quote(printed)}`;
  if (rival !== undefined) error += `, and version ${numbered(rival.version)?.version} reads ${quote(rival)}`;
  return { result: { error }, isFinal: true };
}

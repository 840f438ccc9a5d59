import { RobustError, type SchemaClient, StorageError, sleep } from '@robustmq/core';
import { Turns } from '../access/turns.ts';
import { Candidate } from './candidate.ts';
import { SchemaCatalog, type Scope, versionsIn } from './catalog.ts';
import { beyondLimit, schemaInvalid, schemaUnknown } from './errors.ts';
import type { Notation } from './format.ts';
import { isSerialized } from './protobuf/is-serialized.ts';
import { RecordCheck } from './record-check.ts';
import {
  type Compatibility,
  SCHEMA_LIMITS,
  type Schema,
  type StoredSchema,
  type Subject,
  type SubjectSettings,
  type SubjectVersion,
} from './schema.ts';
import { type Change, REMOVED_AT_ONCE, SchemaStore, type StoreOptions } from './store.ts';
import { JobFailed } from './supervised-worker.ts';
import { clientKey, SchemaThread } from './thread.ts';

type SettingsChange = { readonly [Name in keyof SubjectSettings]?: SubjectSettings[Name] | undefined };

export interface RegisterOptions {
  /** A version that is only spelled differently counts as the same. */
  readonly normalize?: boolean;
  /** Called when it would be a new version; throws or rejects to refuse that. */
  readonly beforeAdding?: () => unknown;
  /** Clients take turns at the worker thread. */
  readonly client?: SchemaClient | undefined;
}

interface Decision<Result> {
  readonly result: Result;
  readonly change?: Change;
}

/** How often a change is decided anew when other nodes were faster, and the longest pause before that. */
const TRIES = 100;
const PAUSE_MS = 50;

/** Subjects, their versions and the schemas of these. Any node changes them; what a change has answered, all nodes answer from then on. */
export class SchemaRegistry {
  readonly records: RecordCheck;
  readonly #options: StoreOptions;
  readonly #store: SchemaStore;
  readonly #catalog: SchemaCatalog;
  /** Not that of `records`: payloads do not wait for a large schema to be compared. */
  readonly #thread: SchemaThread;
  /** Changes of this node would only fail each other's guard. */
  readonly #changing = new Turns(1);
  /** The last registration of each client in each subject: concurrent ones would only make each other start again. */
  readonly #registering = new Map<string, Promise<unknown>>();

  private constructor(options: StoreOptions, store: SchemaStore) {
    this.#options = options;
    this.#store = store;
    this.#catalog = new SchemaCatalog(store);
    // most of what it compiles is used once
    this.#thread = new SchemaThread(options.clock, 4);
    this.records = new RecordCheck(store, this.#catalog, options.clock);
  }

  static async open(options: StoreOptions): Promise<SchemaRegistry> {
    return new SchemaRegistry(options, await SchemaStore.open(options));
  }

  /** With all that any node has changed so far. `id`: if that schema is known Meta is not asked, so readers go on while it is away. */
  async catalog(id?: number | string): Promise<SchemaCatalog> {
    if (id === undefined || this.#catalog.find(id) === undefined) await this.#store.catchUp();
    return this.#catalog;
  }

  /** The version that this schema is, a new one if none was. @throws SCHEMA_INVALID, SCHEMA_INCOMPATIBLE, SCHEMA_LIMIT, SUBJECT_INVALID, SUBJECT_READ_ONLY, TIMEOUT */
  async register(name: string, schema: Schema, options: RegisterOptions = {}): Promise<SubjectVersion> {
    const register = async (): Promise<SubjectVersion> => {
      for (let tries = 0; tries < TRIES; tries++) {
        const version = await this.#tryToRegister(name, schema, options);
        if (version !== undefined) return version;
      }
      throw new StorageError('BACKPRESSURE', `other clients keep changing subject ${name}`);
    };
    const key = `${clientKey(options.client)}\n${name}`;
    const registered = (this.#registering.get(key) ?? Promise.resolve()).then(register, register);
    this.#registering.set(key, registered);
    try {
      return await registered;
    } finally {
      if (this.#registering.get(key) === registered) this.#registering.delete(key);
    }
  }

  /** The version that this schema is, however it is spelled. @throws SUBJECT_UNKNOWN, SCHEMA_UNKNOWN, SCHEMA_INVALID */
  async lookUp(name: string, schema: Schema, scope: Scope = {}, client?: SchemaClient): Promise<SubjectVersion> {
    const catalog = await this.catalog();
    catalog.versions(name, scope);
    const found = (await this.#candidate(schema, client)).among(catalog.versions(name, scope), true);
    if (found === undefined) throw schemaUnknown(`no version of ${name} is this schema`);
    return found;
  }

  /** What the subject's rule has against the schema: as the next version, or beside the one that is named. */
  async conflicts(name: string, schema: Schema, version?: number | 'latest', client?: SchemaClient): Promise<string[]> {
    const catalog = await this.catalog();
    const all = versionsIn(this.#store.subjects.get(name));
    const versions = typeof version === 'number' ? [catalog.version(name, version)] : all.slice(version ? -1 : 0);
    return (await this.#candidate(schema, client)).conflicts(versions, catalog.compatibility(name));
  }

  /**
   * One version, or all. Permanently only what was deleted softly before; a schema that no subject has any more goes with it.
   * @returns their numbers; @throws SUBJECT_UNKNOWN, SCHEMA_VERSION_UNKNOWN, SCHEMA_DELETED, SCHEMA_NOT_DELETED, SCHEMA_REFERENCED
   */
  async delete(name: string, which: number | 'latest' | 'all', isPermanent: boolean): Promise<number[]> {
    const deleted: number[] = [];
    for (let isDone = false; !isDone; ) {
      const step = await this.#change(() => {
        const doomed = this.#deletable(name, which, isPermanent);
        this.#refuseReadOnly(name);
        // the newest first: they may refer to older ones
        const now = isPermanent ? doomed.slice(-REMOVED_AT_ONCE) : doomed;
        const result = { versions: now.map(({ version }) => version), isLast: now.length === doomed.length };
        return { result, change: this.#without(this.#subject(name), new Set(now), isPermanent) };
      });
      deleted.unshift(...step.versions);
      isDone = step.isLast;
    }
    return deleted;
  }

  /** Of a subject, or of all that have none; undefined takes the setting away. */
  setCompatibility(name: string | undefined, compatibility: Compatibility | undefined): Promise<void> {
    return this.configure(name, { compatibility });
  }

  /** Changes the given settings of a subject, or the defaults. One that is given as undefined is removed. @throws SUBJECT_READ_ONLY */
  configure(name: string | undefined, settings: SettingsChange): Promise<void> {
    return this.#change(() => {
      if (!('mode' in settings)) this.#refuseReadOnly(name);
      const change =
        name === undefined
          ? { head: withSettings(this.#store.head, settings) }
          : { subject: withSettings(this.#subject(name), settings) };
      return { result: undefined, change };
    });
  }

  /** Protobuf has two notations; the others come as they were registered. */
  async render(stored: StoredSchema, as: Notation, client?: SchemaClient): Promise<string> {
    if (stored.type !== 'PROTOBUF' || isSerialized(stored.schema) === (as === 'serialized')) return stored.schema;
    const job = { kind: 'render', key: stored.id, as } as const;
    return await this.#thread
      .run(job, [this.#catalog.keyed(stored)], SCHEMA_LIMITS.compileMs, client)
      .catch((error) => {
        throw error instanceof JobFailed ? schemaInvalid(error.message) : error;
      });
  }

  async close(): Promise<void> {
    await Promise.all([this.#store.close(), this.#thread.close(), this.records.close()]);
  }

  #candidate(schema: Schema, client: SchemaClient | undefined): Promise<Candidate> {
    return Candidate.of(schema, { catalog: this.#catalog, thread: this.#thread, client });
  }

  /** Compiles and compares outside of `#change`, so that a slow schema delays no other change. Undefined when the subject has changed meanwhile. */
  async #tryToRegister(name: string, schema: Schema, options: RegisterOptions): Promise<SubjectVersion | undefined> {
    const catalog = await this.catalog();
    const candidate = await this.#candidate(schema, options.client);
    const before = this.#store.subjects.get(name);
    const subject = this.#subject(name);
    const rule = catalog.compatibility(name);
    const same = candidate.among(versionsIn(subject), options.normalize === true || catalog.normalizes(name) === true);
    if (same !== undefined) return same;
    await options.beforeAdding?.();
    this.#refuseReadOnly(name);
    if (subject.versions.length >= SCHEMA_LIMITS.versions)
      throw beyondLimit(`subject ${name} has ${SCHEMA_LIMITS.versions} versions`);
    const conflicts = await candidate.conflicts(subject.versions, rule);
    if (conflicts.length > 0)
      throw new RobustError('SCHEMA_INCOMPATIBLE', `subject ${name} is ${rule}, and ${conflicts.join('; ')}`, {
        hint: 'Change the schema, or the compatibility of the subject',
      });
    return await this.#change<SubjectVersion | undefined>(() => {
      const isUnchanged = this.#store.subjects.get(name) === before && catalog.compatibility(name) === rule;
      return isUnchanged && candidate.isCurrent ? this.#adding(name, candidate) : { result: undefined };
    });
  }

  #adding(name: string, { content }: Candidate): Decision<SubjectVersion> {
    this.#refuseReadOnly(name);
    const subject = this.#subject(name);
    const { head, bytes } = this.#store;
    const known = this.#store.withGuid(content.guid);
    if (known === undefined && bytes + content.schema.length > SCHEMA_LIMITS.totalBytes)
      throw beyondLimit(`all schemas together may take ${SCHEMA_LIMITS.totalBytes} bytes`);
    const id = known?.id ?? head.lastId + 1;
    const result = { version: (subject.versions.at(-1)?.version ?? 0) + 1, id };
    const added = known === undefined && { head: { ...head, lastId: id }, add: { id, ...content } };
    return { result, change: { subject: { ...subject, versions: [...subject.versions, result] }, ...added } };
  }

  #change<Result>(decide: () => Decision<Result>): Promise<Result> {
    const { clock, random } = this.#options;
    return this.#changing.run(async () => {
      for (let tries = 0; tries < TRIES; tries++) {
        await this.#store.catchUp();
        const { revision } = this.#store;
        const { result, change } = decide();
        if (change === undefined || (await this.#store.commit(change, revision))) return result;
        await sleep({ clock }, random.next() * Math.min(PAUSE_MS, 2 ** tries));
      }
      throw new StorageError('META_UNAVAILABLE', 'other nodes change schemas all the time', { outcome: 'none' });
    });
  }

  /** As it is, or a new one. */
  #subject(name: string): Subject {
    const known = this.#store.subjects.get(name);
    if (known !== undefined) return known;
    if (name === '' || name.length > SCHEMA_LIMITS.subjectLength || /\p{C}/u.test(name))
      throw new RobustError('SUBJECT_INVALID', `${JSON.stringify(name.slice(0, 50))} can't be the name of a subject`, {
        hint: `Use 1 to ${SCHEMA_LIMITS.subjectLength} printable characters`,
      });
    if (this.#store.subjects.size >= SCHEMA_LIMITS.subjects)
      throw beyondLimit(`there are ${SCHEMA_LIMITS.subjects} subjects`);
    return { name, versions: [] };
  }

  #refuseReadOnly(name: string | undefined): void {
    if (this.#catalog.mode(name) === 'READWRITE') return;
    throw new RobustError(
      'SUBJECT_READ_ONLY',
      `${name === undefined ? 'the registry' : `subject ${name}`} is read-only`,
      {
        hint: 'Set its mode to READWRITE first',
      },
    );
  }

  #deletable(name: string, which: number | 'latest' | 'all', isPermanent: boolean): readonly SubjectVersion[] {
    const catalog = this.#catalog;
    const scope = { deleted: isPermanent || which !== 'latest' };
    const named = which === 'all' ? catalog.versions(name, scope) : [catalog.version(name, which, scope)];
    const what = which === 'all' ? `subject ${name}` : `version ${named[0]?.version} of ${name}`;
    const live = named.filter(({ deleted }) => deleted !== true);
    if (isPermanent && live.length > 0)
      throw new RobustError('SCHEMA_NOT_DELETED', `${what} must be deleted softly before it is deleted permanently`);
    if (!isPermanent && live.length === 0) throw new RobustError('SCHEMA_DELETED', `${what} is deleted already`);
    const doomed = isPermanent ? named : live;
    const numbers = doomed.map(({ version }) => version);
    // what goes along with them does not count; what is deleted softly is still read, and so still needs its references
    const going = new Set(doomed);
    const staying = new Set(
      catalog.versions(name, { deleted: isPermanent }).flatMap((one) => (going.has(one) ? [] : one.id)),
    );
    const isUsedElsewhere = (id: number): boolean =>
      [...catalog.subjectsWith(id)].some(
        (holder) => holder !== name && catalog.usesIn(holder, id, { deleted: isPermanent }).length > 0,
      );
    const referrer = catalog
      .referrers(name, numbers, { deleted: isPermanent })
      .find((id) => staying.has(id) || isUsedElsewhere(id));
    if (referrer !== undefined)
      throw new RobustError('SCHEMA_REFERENCED', `the schema with id ${referrer} refers to ${what}`, {
        hint: 'Delete that one first',
      });
    return doomed;
  }

  #without(subject: Subject, doomed: ReadonlySet<SubjectVersion>, isPermanent: boolean): Change {
    if (!isPermanent) {
      const versions = subject.versions.map((one) => (doomed.has(one) ? { ...one, deleted: true as const } : one));
      return { subject: { ...subject, versions } };
    }
    const versions = subject.versions.filter((one) => !doomed.has(one));
    const kept = new Set(versions.map(({ id }) => id));
    const remove = [...doomed].flatMap(({ id }) => (kept.has(id) || this.#store.subjectsWith(id).size > 1 ? [] : id));
    // the last version takes the subject's settings along
    return { subject: versions.length === 0 ? { name: subject.name, versions } : { ...subject, versions }, remove };
  }
}

function withSettings<Row extends SubjectSettings>(row: Row, change: SettingsChange): Row {
  const fields = Object.entries({ ...row, ...change }).filter(([, value]) => value !== undefined);
  // only optional settings can be undefined
  return Object.fromEntries(fields) as Row;
}

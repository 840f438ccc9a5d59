import { RobustError, type SchemaClient, StorageError } from '@robustmq/core';
import { Backoff, JobFailed, KeyedLock, Semaphore, sleep } from '@robustmq/core/internal/runtime';
import { Candidate } from './candidate.ts';
import { SchemaCatalog, type Scope, versionsIn } from './catalog.ts';
import { limitExceeded, schemaInvalid, schemaUnknown } from './errors.ts';
import type { Notation } from './format.ts';
import {
  checkTotalBytes,
  checkVersionCount,
  type ImportedVersion,
  importRefused,
  MAX_NUMBER,
  planImport,
} from './import.ts';
import { isSerialized } from './protobuf/is-serialized.ts';
import { RecordCheck } from './record-check.ts';
import { RecordDecoder } from './record-decoder.ts';
import {
  type Compatibility,
  type RegistryMode,
  SCHEMA_LIMITS,
  type Schema,
  type SchemaRow,
  type StoredSchema,
  type Subject,
  type SubjectSettings,
  type SubjectVersion,
  workerKeyOf,
} from './schema.ts';
import type { SourceIds } from './source-ids.ts';
import { type Change, MAX_REMOVED_PER_COMMIT, SchemaStore, type StoreOptions } from './store.ts';
import { clientKey, SchemaThread } from './thread.ts';

type SettingsChange = { readonly [Name in keyof SubjectSettings]?: SubjectSettings[Name] | undefined };

export interface RegisterOptions {
  /** A version that differs only in formatting counts as the same. */
  readonly normalize?: boolean;
  /** Called before a new version is added. Throws or rejects to prevent it. */
  readonly beforeAdding?: () => unknown;
  /** Identifies the client for fair scheduling on the worker thread. */
  readonly client?: SchemaClient | undefined;
}

interface Decision<Result> {
  readonly result: Result;
  readonly change?: Change;
}

/** Maximum attempts of a change that conflicts with other nodes, and the longest pause between them. */
const MAX_ATTEMPTS = 100;
const MAX_BACKOFF_MS = 50;

/**
 * Subjects, their versions and their schemas. Any node can change them, and once a change is acknowledged every node's
 * responses reflect it.
 */
export class SchemaRegistry {
  readonly records: RecordCheck;
  readonly decoder: RecordDecoder;
  readonly ids: SourceIds;
  readonly #options: StoreOptions;
  readonly #store: SchemaStore;
  readonly #catalog: SchemaCatalog;
  /** Separate from the thread of `records`, so that payload checks do not wait for a large schema comparison. */
  readonly #thread: SchemaThread;
  /** Serializes this node's changes, which would otherwise fail each other's guard. */
  readonly #changing = new Semaphore(1);
  /** By client and subject. Concurrent registrations would force each other to retry. */
  readonly #registering = new KeyedLock();

  private constructor(options: StoreOptions, store: SchemaStore) {
    this.#options = options;
    this.#store = store;
    this.#catalog = new SchemaCatalog(store);
    // keep only four schemas compiled, because this thread uses most of them only once
    this.#thread = new SchemaThread(options.clock, 4);
    this.records = new RecordCheck(store, this.#catalog, options.clock);
    this.decoder = new RecordDecoder(store, this.#catalog, options.clock);
    this.ids = this.decoder.ids;
  }

  static async open(options: StoreOptions): Promise<SchemaRegistry> {
    return new SchemaRegistry(options, await SchemaStore.open(options));
  }

  /**
   * The catalog, including every change that any node has made so far. If the schema `id` is already known, Meta is not
   * consulted, so readers keep working while it is unavailable.
   */
  async catalog(id?: number | string): Promise<SchemaCatalog> {
    if (id === undefined || this.#catalog.find(id) === undefined) await this.#store.catchUp();
    return this.#catalog;
  }

  /** Without waiting for other nodes' latest changes. */
  get knownCatalog(): SchemaCatalog {
    return this.#catalog;
  }

  /**
   * Returns the version that equals this schema, adding one if there is none.
   * @throws SCHEMA_INVALID, SCHEMA_INCOMPATIBLE, SCHEMA_LIMIT, SUBJECT_INVALID, SUBJECT_READ_ONLY, TIMEOUT
   */
  async register(name: string, schema: Schema, options: RegisterOptions = {}): Promise<SubjectVersion> {
    const register = async (): Promise<SubjectVersion> => {
      for (let tries = 0; tries < MAX_ATTEMPTS; tries++) {
        const version = await this.#tryToRegister(name, schema, options);
        if (version !== undefined) return version;
      }
      throw new StorageError('BACKPRESSURE', `other clients keep changing subject ${name}`);
    };
    const key = `${clientKey(options.client)}\n${name}`;
    return await this.#registering.run(key, register);
  }

  /**
   * Adds a version with a given id, without checking its compatibility. Repeating it changes nothing.
   * @throws SCHEMA_IMPORT_REFUSED, SCHEMA_INVALID, SCHEMA_LIMIT, SUBJECT_INVALID, TIMEOUT
   */
  async import(name: string, schema: Schema, as: ImportedVersion, client?: SchemaClient): Promise<SubjectVersion> {
    const catalog = await this.catalog();
    const candidate = await Candidate.of(schema, { catalog, thread: this.#thread, client, scope: { deleted: true } });
    return await this.#change(() => {
      if (!as.isLate && catalog.registryMode(name) !== 'IMPORT')
        throw importRefused(`subject ${name} is not in import mode`, 'Omit id and version, or set the mode to IMPORT');
      if (!candidate.isCurrent) throw schemaInvalid('a version that it refers to has been deleted');
      return planImport(this.#store, this.#subject(name), candidate.content, as);
    });
  }

  /** The digest of the schema's normal form. @throws SCHEMA_INVALID, TIMEOUT */
  async normalOf(schema: Schema): Promise<string> {
    const context = { catalog: this.#catalog, thread: this.#thread, client: undefined, scope: { deleted: true } };
    return (await Candidate.of(schema, context)).content.normal;
  }

  /** Stores the result of a comparison with a source, unless the schema has been replaced since. */
  async setSameAt({ id, guid }: StoredSchema, source: string, isSame: boolean): Promise<void> {
    if (this.ids.isSameAt(id, source) === isSame) return;
    await this.#change(() => {
      const row: SchemaRow | undefined = this.#catalog.find(id);
      if (row?.guid !== guid) return { result: undefined };
      const add: SchemaRow = { ...row, sameAt: [...new Map(row.sameAt).set(source, isSame)] };
      return { result: undefined, change: { add } };
    });
  }

  /** Leaves ids unused that another registry may have given out. */
  skipIds(count: number): Promise<void> {
    return this.#change(() => {
      const { head } = this.#store;
      return { result: undefined, change: { head: { ...head, lastId: head.lastId + count } } };
    });
  }

  /**
   * Sets the mode of a subject, or the default mode.
   * @throws SCHEMA_IMPORT_REFUSED if `IMPORT` would begin where versions exist, unless forced
   */
  setMode(name: string | undefined, mode: RegistryMode, isForced = false): Promise<void> {
    if (mode !== 'IMPORT') return this.configure(name, { mode });
    return this.#change(() => {
      const catalog = this.#catalog;
      const hasVersions = name === undefined ? catalog.subjects().length > 0 : catalog.has(name);
      if (hasVersions && !isForced && catalog.registryMode(name) !== 'IMPORT')
        throw importRefused(
          `${scopeName(name)} already has schemas, which may clash with imported ones`,
          'Delete them, or use force: robust-server schema mode [SUBJECT] --set import --force',
        );
      return this.#planSettings(name, { mode: 'READONLY', isImporting: true });
    });
  }

  /**
   * Finds the version that equals this schema after normalization.
   * @throws SUBJECT_UNKNOWN, SCHEMA_UNKNOWN, SCHEMA_INVALID
   */
  async lookUp(name: string, schema: Schema, scope: Scope = {}, client?: SchemaClient): Promise<SubjectVersion> {
    const catalog = await this.catalog();
    catalog.versions(name, scope);
    const found = (await this.#candidate(schema, client)).findEqualVersion(catalog.versions(name, scope), true);
    if (found === undefined) throw schemaUnknown(`no version of ${name} matches this schema`);
    return found;
  }

  /** The schema's violations of the subject's compatibility rule, as the next version or against the given one. */
  async conflicts(name: string, schema: Schema, version?: number | 'latest', client?: SchemaClient): Promise<string[]> {
    const catalog = await this.catalog();
    const all = versionsIn(this.#store.subjects.get(name));
    const versions = typeof version === 'number' ? [catalog.version(name, version)] : all.slice(version ? -1 : 0);
    return (await this.#candidate(schema, client)).conflicts(versions, catalog.compatibility(name));
  }

  /**
   * Deletes one version, or all. Permanent deletion requires a soft deletion first, and also removes schemas that no
   * subject uses any more.
   * @returns the version numbers;
   * @throws SUBJECT_UNKNOWN, SCHEMA_VERSION_UNKNOWN, SCHEMA_DELETED, SCHEMA_NOT_DELETED, SCHEMA_REFERENCED
   */
  async delete(name: string, which: number | 'latest' | 'all', isPermanent: boolean): Promise<number[]> {
    const deleted: number[] = [];
    for (let isDone = false; !isDone;) {
      const step = await this.#change(() => {
        const toDelete = this.#versionsToDelete(name, which, isPermanent);
        this.#requireWritable(name);
        // delete the newest versions first, because they may refer to older ones
        const now = isPermanent ? toDelete.slice(-MAX_REMOVED_PER_COMMIT) : toDelete;
        const result = { versions: now.map(({ version }) => version), isLast: now.length === toDelete.length };
        return { result, change: this.#planDeletion(this.#subject(name), new Set(now), isPermanent) };
      });
      deleted.unshift(...step.versions);
      isDone = step.isLast;
    }
    return deleted;
  }

  /** Sets a subject's compatibility, or the default. Undefined removes the setting. */
  setCompatibility(name: string | undefined, compatibility: Compatibility | undefined): Promise<void> {
    return this.configure(name, { compatibility });
  }

  /**
   * Changes the given settings of a subject, or the defaults. One that is given as undefined is removed.
   * @throws SUBJECT_READ_ONLY
   */
  configure(name: string | undefined, settings: SettingsChange): Promise<void> {
    return this.#change(() => {
      if ('mode' in settings) return this.#planSettings(name, { ...settings, isImporting: undefined });
      this.#requireWritable(name);
      return this.#planSettings(name, settings);
    });
  }

  /** Protobuf has two notations; other types are returned as they were registered. */
  async render(stored: StoredSchema, as: Notation, client?: SchemaClient): Promise<string> {
    if (stored.type !== 'PROTOBUF' || isSerialized(stored.schema) === (as === 'serialized')) return stored.schema;
    const job = { kind: 'render', key: workerKeyOf(stored), as } as const;
    return await this.#thread
      .run(job, [this.#catalog.keyed(stored)], SCHEMA_LIMITS.compileMs, client)
      .catch((error) => {
        throw error instanceof JobFailed ? schemaInvalid(error.message) : error;
      });
  }

  async close(): Promise<void> {
    await Promise.all([this.#store.close(), this.#thread.close(), this.records.close(), this.decoder.close()]);
  }

  #candidate(schema: Schema, client: SchemaClient | undefined): Promise<Candidate> {
    return Candidate.of(schema, { catalog: this.#catalog, thread: this.#thread, client });
  }

  /**
   * One attempt to register a schema. Compiles and compares outside of `#change`, so that a slow schema delays no other
   * change. Returns undefined if the subject has changed meanwhile.
   */
  async #tryToRegister(name: string, schema: Schema, options: RegisterOptions): Promise<SubjectVersion | undefined> {
    const catalog = await this.catalog();
    const candidate = await this.#candidate(schema, options.client);
    const before = this.#store.subjects.get(name);
    const subject = this.#subject(name);
    const rule = catalog.compatibility(name);
    const same = candidate.findEqualVersion(
      versionsIn(subject),
      options.normalize === true || catalog.normalizes(name) === true,
    );
    if (same !== undefined) return same;
    await options.beforeAdding?.();
    this.#requireReadWrite(name);
    checkVersionCount(subject);
    const conflicts = await candidate.conflicts(subject.versions, rule);
    if (conflicts.length > 0)
      throw new RobustError('SCHEMA_INCOMPATIBLE', `subject ${name} is ${rule}, and ${conflicts.join('; ')}`, {
        hint: 'Change the schema, or the compatibility of the subject',
      });
    return await this.#change<SubjectVersion | undefined>(() => {
      const isUnchanged = this.#store.subjects.get(name) === before && catalog.compatibility(name) === rule;
      return isUnchanged && candidate.isCurrent ? this.#planAddition(name, candidate) : { result: undefined };
    });
  }

  #planAddition(name: string, { content }: Candidate): Decision<SubjectVersion> {
    this.#requireReadWrite(name);
    const subject = this.#subject(name);
    const { head } = this.#store;
    const known = this.#store.withGuid(content.guid);
    if (known === undefined) checkTotalBytes(this.#store, content.schema);
    const id = known?.id ?? this.ids.next();
    const result = { version: (subject.versions.at(-1)?.version ?? 0) + 1, id };
    if (Math.max(id, result.version) > MAX_NUMBER) throw limitExceeded(`ids and versions end at ${MAX_NUMBER}`);
    const added = known === undefined && { head: { ...head, lastId: id }, add: { id, ...content } };
    return { result, change: { subject: { ...subject, versions: [...subject.versions, result] }, ...added } };
  }

  #planSettings(name: string | undefined, settings: SettingsChange): Decision<void> {
    const change =
      name === undefined
        ? { head: withSettings(this.#store.head, settings) }
        : { subject: withSettings(this.#subject(name), settings) };
    return { result: undefined, change };
  }

  #change<Result>(decide: () => Decision<Result>): Promise<Result> {
    const { clock, random } = this.#options;
    return this.#changing.run(async () => {
      const backoff = new Backoff(1, MAX_BACKOFF_MS);
      for (let tries = 0; tries < MAX_ATTEMPTS; tries++) {
        await this.#store.catchUp();
        const { revision } = this.#store;
        const { result, change } = decide();
        if (change === undefined || (await this.#store.commit(change, revision))) return result;
        await sleep({ clock }, random.next() * backoff.next());
      }
      throw new StorageError('META_UNAVAILABLE', 'the change kept conflicting with schema changes on other nodes', {
        outcome: 'none',
      });
    });
  }

  /** The existing subject, or a new empty one. */
  #subject(name: string): Subject {
    const known = this.#store.subjects.get(name);
    if (known !== undefined) return known;
    if (name === '' || name.length > SCHEMA_LIMITS.subjectLength || /\p{C}/u.test(name))
      throw new RobustError('SUBJECT_INVALID', `${JSON.stringify(name.slice(0, 50))} is not a valid subject name`, {
        hint: `Use 1 to ${SCHEMA_LIMITS.subjectLength} printable characters`,
      });
    if (this.#store.subjects.size >= SCHEMA_LIMITS.subjects)
      throw limitExceeded(`the limit of ${SCHEMA_LIMITS.subjects} subjects is reached`);
    return { name, versions: [] };
  }

  #requireReadWrite(name: string): void {
    this.#requireWritable(name);
    if (this.#catalog.registryMode(name) === 'IMPORT')
      throw importRefused(
        `subject ${name} is in import mode, so a new version needs an id`,
        'Register it at the source, or set the mode to READWRITE',
      );
  }

  #requireWritable(name: string | undefined): void {
    if (['READWRITE', 'IMPORT'].includes(this.#catalog.registryMode(name))) return;
    throw new RobustError('SUBJECT_READ_ONLY', `${scopeName(name)} is read-only`, {
      hint: 'Set its mode to READWRITE first',
    });
  }

  #versionsToDelete(name: string, which: number | 'latest' | 'all', isPermanent: boolean): readonly SubjectVersion[] {
    const catalog = this.#catalog;
    const scope = { deleted: isPermanent || which !== 'latest' };
    const named = which === 'all' ? catalog.versions(name, scope) : [catalog.version(name, which, scope)];
    const what = which === 'all' ? `subject ${name}` : `version ${named[0]?.version} of ${name}`;
    const live = named.filter(({ deleted }) => deleted !== true);
    if (isPermanent && live.length > 0)
      throw new RobustError('SCHEMA_NOT_DELETED', `${what} must be soft-deleted before it is deleted permanently`);
    if (!isPermanent && live.length === 0) throw new RobustError('SCHEMA_DELETED', `${what} is already deleted`);
    const toDelete = isPermanent ? named : live;
    const numbers = toDelete.map(({ version }) => version);
    // Referrers that are deleted together with these versions do not count. Soft-deleted schemas can still be read, so
    // they still need their references.
    const deleting = new Set(toDelete);
    const remainingIds = new Set(
      catalog.versions(name, { deleted: isPermanent }).flatMap((one) => (deleting.has(one) ? [] : one.id)),
    );
    const isUsedElsewhere = (id: number): boolean =>
      [...catalog.subjectsWith(id)].some(
        (holder) => holder !== name && catalog.usesIn(holder, id, { deleted: isPermanent }).length > 0,
      );
    const referrer = catalog
      .referrers(name, numbers, { deleted: isPermanent })
      .find((id) => remainingIds.has(id) || isUsedElsewhere(id));
    if (referrer !== undefined)
      throw new RobustError('SCHEMA_REFERENCED', `the schema with id ${referrer} refers to ${what}`, {
        hint: 'Delete the referring schema first',
      });
    return toDelete;
  }

  #planDeletion(subject: Subject, toDelete: ReadonlySet<SubjectVersion>, isPermanent: boolean): Change {
    if (!isPermanent) {
      const versions = subject.versions.map((one) => (toDelete.has(one) ? { ...one, deleted: true as const } : one));
      return { subject: { ...subject, versions } };
    }
    const versions = subject.versions.filter((one) => !toDelete.has(one));
    const kept = new Set(versions.map(({ id }) => id));
    const remove = [...toDelete].flatMap(({ id }) => (kept.has(id) || this.#store.subjectsWith(id).size > 1 ? [] : id));
    const erased = (subject.erased ?? 0) + toDelete.size;
    // deleting the last version also deletes the subject's settings
    return {
      subject: versions.length === 0 ? { name: subject.name, versions } : { ...subject, versions, erased },
      remove,
    };
  }
}

function scopeName(subject: string | undefined): string {
  return subject === undefined ? 'the registry' : `subject ${subject}`;
}

function withSettings<Row extends SubjectSettings>(row: Row, change: SettingsChange): Row {
  const fields = Object.entries({ ...row, ...change }).filter(([, value]) => value !== undefined);
  // only optional settings can be undefined
  return Object.fromEntries(fields) as Row;
}

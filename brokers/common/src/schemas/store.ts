/**
 * The registry's rows in Meta: `schema/head`, `schema/id/<id>` and `schema/subject/<digest of the name>`. Every commit
 * is guarded by the head and rewrites it, so the changes of all nodes are totally ordered and each is based on all
 * earlier ones.
 */
import { type Clock, countWhile, type Logger, type Meta, type Random, StorageError } from '@robustmq/core';
import { type FollowedRows, HeadRow, type RowCodec, rowCodec } from '@robustmq/core/internal/meta';
import { digestOf } from '../access/rows.ts';
import type { SchemaRow, StoredSchema, Subject, SubjectSettings } from './schema.ts';

export interface StoreOptions {
  readonly meta: Meta;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Awaited before a new schema's id is returned. */
  readonly added?: () => Promise<void> | undefined;
}

/** The registry's head row. Its settings are the defaults for subjects without their own. */
export interface Head extends SubjectSettings {
  readonly lastId: number;
}

export interface Change {
  readonly head?: Head;
  /** A subject with no versions and no settings is deleted. */
  readonly subject?: Subject;
  readonly add?: StoredSchema;
  /** Schema ids, at most {@link MAX_REMOVED_PER_COMMIT}. */
  readonly remove?: readonly number[];
}

export const MAX_REMOVED_PER_COMMIT = 100;

type Row = { readonly head: Head } | { readonly schema: StoredSchema } | { readonly subject: Subject };

const PREFIX = 'schema/';
/** This key sorts first, so no row in a listing is older than the head row in that listing. */
const HEAD = 'head';
const CATCH_UP_TIMEOUT_MS = 10_000;

export const ROW_CODEC: RowCodec<Row> = rowCodec<Row>('Y', 1, (json) => {
  if (!('head' in json || 'schema' in json || 'subject' in json)) throw new Error('a field is missing');
  return json as unknown as Row; // checked before it was written
});

export class SchemaStore {
  readonly #options: StoreOptions;
  readonly #headRow: HeadRow;
  readonly #byKey = new Map<string, Row>();
  readonly #schemas = new Map<number, StoredSchema>();
  readonly #byGuid = new Map<string, Set<StoredSchema>>();
  readonly #subjects = new Map<string, Subject>();
  readonly #subjectsById = new Map<number, Set<string>>();
  readonly #referrers = new Map<string, Set<number>>();
  /** Kept sorted once the store is open, so that no listing has to sort. */
  #names: string[] | undefined;
  #rows: FollowedRows<Row> | undefined;
  #head: Head = { lastId: 0 };
  #bytes = 0;

  private constructor(options: StoreOptions) {
    const { meta, clock } = options;
    this.#options = options;
    const read = () => meta.get(PREFIX + HEAD);
    this.#headRow = new HeadRow({ key: HEAD, clock, timeoutMs: CATCH_UP_TIMEOUT_MS, read });
  }

  static async open(options: StoreOptions): Promise<SchemaStore> {
    const store = new SchemaStore(options);
    store.#rows = await store.#headRow.follow({
      ...options,
      prefix: PREFIX,
      codec: ROW_CODEC,
      took: (key, known) => store.#index(key, known?.row),
    });
    store.#names = [...store.#subjects.keys()].sort();
    return store;
  }

  /** The revision of the latest commit that is fully in memory, along with all earlier ones. */
  get revision(): number {
    return this.#headRow.revision;
  }

  get head(): Head {
    return this.#head;
  }

  get schemas(): ReadonlyMap<number, StoredSchema> {
    return this.#schemas;
  }

  get subjects(): ReadonlyMap<string, Subject> {
    return this.#subjects;
  }

  /** The subjects' names, sorted. */
  get names(): readonly string[] {
    return this.#names ?? [];
  }

  /** Approximate memory used by the schemas. */
  get bytes(): number {
    return this.#bytes;
  }

  withGuid(guid: string): StoredSchema | undefined {
    return this.allWithGuid(guid)[0];
  }

  /** An import can give one schema several ids. */
  allWithGuid(guid: string): StoredSchema[] {
    return [...(this.#byGuid.get(guid) ?? [])].sort((a, b) => b.id - a.id);
  }

  /** Subjects with a version that has this id, including soft-deleted versions. */
  subjectsWith(id: number): ReadonlySet<string> {
    return this.#subjectsById.get(id) ?? new Set();
  }

  /** Ids of the schemas that refer to a version of this subject. */
  referrersOf(subject: string): number[] {
    return [...(this.#referrers.get(subject) ?? [])];
  }

  /**
   * Resolves when everything that any node committed before the call is in memory. Concurrent callers share one request
   * to Meta.
   * @throws META_UNAVAILABLE
   */
  async catchUp(): Promise<void> {
    if (!(await this.#headRow.catchUp()))
      throw new StorageError('META_UNAVAILABLE', 'this node has not caught up with the latest schema changes', {
        outcome: 'none',
      });
  }

  /** @returns false if something was committed after `revision`, on which the change was based */
  async commit({ head = this.#head, subject, add, remove = [] }: Change, revision: number): Promise<boolean> {
    const rows = new Map<string, Row | undefined>([[HEAD, { head }]]);
    if (add !== undefined) rows.set(`id/${add.id}`, { schema: add });
    for (const id of remove) rows.set(`id/${id}`, undefined);
    if (subject !== undefined) {
      const { versions, compatibility, normalize, mode } = subject;
      const isEmpty = versions.length === 0 && (compatibility ?? normalize ?? mode) === undefined;
      rows.set(`subject/${digestOf(subject.name)}`, isEmpty ? undefined : { subject });
    }
    const result = await this.#options.meta.commit({
      id: this.#options.random.uuid(),
      guards: [{ key: PREFIX + HEAD, revision }],
      puts: [...rows].flatMap(([key, row]) => (row ? { key: PREFIX + key, value: ROW_CODEC.encode(row) } : [])),
      deletes: [...rows].flatMap(([key, row]) => (row ? [] : PREFIX + key)),
    });
    if (!result.ok) return false;
    // the watch may already have delivered this commit and later ones
    if (this.#headRow.revision < result.revision) {
      for (const [key, row] of rows) this.#rows?.take(key, row, result.revision);
      this.#headRow.applied(result.revision);
    }
    if ((add ?? subject) !== undefined) await this.#options.added?.();
    return true;
  }

  async close(): Promise<void> {
    this.#headRow.close();
    await this.#rows?.close();
  }

  #index(key: string, row: Row | undefined): void {
    const before = this.#byKey.get(key);
    if (before !== undefined) this.#forget(before);
    if (row === undefined) {
      this.#byKey.delete(key);
      return;
    }
    this.#byKey.set(key, row);
    if ('head' in row) this.#head = row.head;
    else if ('schema' in row) {
      this.#schemas.set(row.schema.id, row.schema);
      for (const guid of guidsOf(row.schema)) addTo(this.#byGuid, guid, row.schema);
      this.#bytes += bytesOf(row.schema);
      for (const { subject } of row.schema.references) addTo(this.#referrers, subject, row.schema.id);
    } else {
      const { name, versions } = row.subject;
      this.#subjects.set(name, row.subject);
      this.#names?.splice(this.#indexOf(name), 0, name);
      for (const { id } of versions) addTo(this.#subjectsById, id, name);
    }
  }

  #forget(row: Row): void {
    if ('schema' in row) {
      const { id } = row.schema;
      this.#schemas.delete(id);
      for (const guid of guidsOf(row.schema)) deleteFrom(this.#byGuid, guid, row.schema);
      this.#bytes -= bytesOf(row.schema);
      for (const { subject } of row.schema.references) deleteFrom(this.#referrers, subject, id);
    } else if ('subject' in row) {
      const { name, versions } = row.subject;
      this.#subjects.delete(name);
      this.#names?.splice(this.#indexOf(name), 1);
      for (const { id } of versions) deleteFrom(this.#subjectsById, id, name);
    }
  }

  #indexOf(name: string): number {
    return countWhile(this.names.length, (at) => (this.names[at] ?? name) < name);
  }
}

function guidsOf({ guid, importedGuid = guid }: SchemaRow): string[] {
  return [guid, importedGuid];
}

function addTo<Key, Value>(sets: Map<Key, Set<Value>>, key: Key, value: Value): void {
  sets.set(key, (sets.get(key) ?? new Set<Value>()).add(value));
}

function deleteFrom<Key, Value>(sets: Map<Key, Set<Value>>, key: Key, value: Value): void {
  const set = sets.get(key);
  if (set?.delete(value) === true && set.size === 0) sets.delete(key);
}

function bytesOf({ schema, references }: StoredSchema): number {
  return references.reduce((sum, { name, subject }) => sum + name.length + subject.length + 100, schema.length + 500);
}

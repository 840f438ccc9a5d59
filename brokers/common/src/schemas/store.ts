/**
 * The registry's rows in Meta: `schema/head`, `schema/id/<id>` and `schema/subject/<digest of the name>`. Every commit is guarded by the head and
 * writes it, so changes of all nodes are in one order, and each was decided on all before it.
 */
import {
  type Clock,
  countWhile,
  FollowedRows,
  type Logger,
  type Meta,
  type Random,
  rowCodec,
  StorageError,
  sleep,
} from '@robustmq/core';
import { digestOf } from '../access/rows.ts';
import type { StoredSchema, Subject, SubjectSettings } from './schema.ts';

export interface StoreOptions {
  readonly meta: Meta;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Its settings hold for subjects that have none of their own. */
export interface Head extends SubjectSettings {
  readonly lastId: number;
}

export interface Change {
  readonly head?: Head;
  /** One with neither versions nor a setting is deleted. */
  readonly subject?: Subject;
  readonly add?: StoredSchema;
  /** Ids; at most {@link REMOVED_AT_ONCE}. */
  readonly remove?: readonly number[];
}

export const REMOVED_AT_ONCE = 100;

type Row = { readonly head: Head } | { readonly schema: StoredSchema } | { readonly subject: Subject };

const PREFIX = 'schema/';
/** Sorts first: a listing has no row that is older than the head it saw. */
const HEAD = 'head';
const CATCH_UP = { pauseMs: 5, tries: 2000 };

const codec = rowCodec<Row>('Y', 1, (json) => {
  if (!('head' in json || 'schema' in json || 'subject' in json)) throw new Error('a field is missing');
  return json as unknown as Row; // checked before it was written
});

export class SchemaStore {
  readonly #options: StoreOptions;
  readonly #closing = new AbortController();
  readonly #byKey = new Map<string, Row>();
  readonly #schemas = new Map<number, StoredSchema>();
  readonly #byGuid = new Map<string, StoredSchema>();
  readonly #subjects = new Map<string, Subject>();
  readonly #holders = new Map<number, Set<string>>();
  readonly #referrers = new Map<string, Set<number>>();
  /** Kept sorted once the store is open, so that no listing has to sort. */
  #names: string[] | undefined;
  #rows: FollowedRows<Row> | undefined;
  #head: Head = { lastId: 0 };
  #headRevision = 0;
  #revision = 0;
  #bytes = 0;
  #asking: Promise<unknown> = Promise.resolve();
  #nextAsking: Promise<void> | undefined;

  private constructor(options: StoreOptions) {
    this.#options = options;
  }

  static async open(options: StoreOptions): Promise<SchemaStore> {
    const store = new SchemaStore(options);
    store.#rows = await FollowedRows.open({
      ...{ ...options, prefix: PREFIX, codec },
      took: (key, known) => {
        store.#index(key, known?.row);
        if (key === HEAD) store.#headRevision = known?.revision ?? 0;
      },
      changed: () => {
        store.#revision = store.#headRevision;
      },
    });
    store.#names = [...store.#subjects.keys()].sort();
    return store;
  }

  /** Of the newest commit that is in memory whole, with all before it. */
  get revision(): number {
    return this.#revision;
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

  /** Of the subjects, sorted. */
  get names(): readonly string[] {
    return this.#names ?? [];
  }

  /** About what the schemas take in memory. */
  get bytes(): number {
    return this.#bytes;
  }

  withGuid(guid: string): StoredSchema | undefined {
    return this.#byGuid.get(guid);
  }

  /** Subjects with a version of this id, deleted softly or not. */
  subjectsWith(id: number): ReadonlySet<string> {
    return this.#holders.get(id) ?? new Set();
  }

  /** @deprecated Use {@link subjectsWith}, which does not copy. */
  holdersOf(id: number): string[] {
    return [...this.subjectsWith(id)];
  }

  /** Ids of the schemas that refer to a version of this subject. */
  referrersOf(subject: string): number[] {
    return [...(this.#referrers.get(subject) ?? [])];
  }

  /** Resolves when all that any node had committed before the call is in memory. Callers share a question to Meta. @throws META_UNAVAILABLE */
  catchUp(): Promise<void> {
    // one that is on its way may have been asked too early for this caller
    this.#nextAsking ??= this.#asking.then(() => {
      this.#nextAsking = undefined;
      const asking = this.#waitForHead();
      this.#asking = asking.catch(() => {});
      return asking;
    });
    return this.#nextAsking;
  }

  /** @returns false when something was committed after `revision`, on which the change was decided */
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
      puts: [...rows].flatMap(([key, row]) => (row ? { key: PREFIX + key, value: codec.encode(row) } : [])),
      deletes: [...rows].flatMap(([key, row]) => (row ? [] : PREFIX + key)),
    });
    if (!result.ok) return false;
    // the watch may have been faster, and have brought later commits, too
    if (this.#revision < result.revision) {
      for (const [key, row] of rows) this.#rows?.take(key, row, result.revision);
      this.#revision = result.revision;
    }
    return true;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#rows?.close();
  }

  async #waitForHead(): Promise<void> {
    const { meta, clock } = this.#options;
    const { signal } = this.#closing;
    const { revision = 0 } = (await meta.get(PREFIX + HEAD)) ?? {};
    for (let tries = 0; this.#revision < revision; tries++) {
      if (tries === CATCH_UP.tries || signal.aborted)
        throw new StorageError('META_UNAVAILABLE', 'this node is behind with the schemas', { outcome: 'none' });
      await sleep({ clock, signal }, CATCH_UP.pauseMs);
    }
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
      this.#byGuid.set(row.schema.guid, row.schema);
      this.#bytes += bytesOf(row.schema);
      for (const { subject } of row.schema.references) addTo(this.#referrers, subject, row.schema.id);
    } else {
      const { name, versions } = row.subject;
      this.#subjects.set(name, row.subject);
      this.#names?.splice(this.#indexOf(name), 0, name);
      for (const { id } of versions) addTo(this.#holders, id, name);
    }
  }

  #forget(row: Row): void {
    if ('schema' in row) {
      const { id, guid } = row.schema;
      this.#schemas.delete(id);
      // registered anew, it has the same guid and another id
      if (this.#byGuid.get(guid)?.id === id) this.#byGuid.delete(guid);
      this.#bytes -= bytesOf(row.schema);
      for (const { subject } of row.schema.references) deleteFrom(this.#referrers, subject, id);
    } else if ('subject' in row) {
      const { name, versions } = row.subject;
      this.#subjects.delete(name);
      this.#names?.splice(this.#indexOf(name), 1);
      for (const { id } of versions) deleteFrom(this.#holders, id, name);
    }
  }

  #indexOf(name: string): number {
    return countWhile(this.names.length, (at) => (this.names[at] ?? name) < name);
  }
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

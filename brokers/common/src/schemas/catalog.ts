import { countWhile } from '@robustmq/core';
import { schemaInvalid, schemaUnknown, subjectUnknown, versionUnknown } from './errors.ts';
import type { Source } from './format.ts';
import {
  type Compatibility,
  type RegistryMode,
  SCHEMA_LIMITS,
  type Schema,
  type SchemaMode,
  type SchemaReference,
  type StoredSchema,
  type Subject,
  type SubjectSettings,
  type SubjectVersion,
  workerKeyOf,
} from './schema.ts';
import type { SchemaStore } from './store.ts';
import type { Keyed } from './thread.ts';

/** `deleted`: include soft-deleted versions. */
export interface Scope {
  readonly deleted?: boolean;
}

/** Read-only queries on the registry, answered from this node's memory. */
export class SchemaCatalog {
  readonly #store: SchemaStore;

  constructor(store: SchemaStore) {
    this.#store = store;
  }

  /** The sorted names of all subjects, including those without a version. */
  names(): string[] {
    return this.#store.names.slice();
  }

  /** The sorted names of the subjects that have a version. */
  subjects(scope: Scope = {}): string[] {
    return this.#store.names.filter((name) => this.has(name, scope));
  }

  /** Whether the subject has a version. */
  has(subject: string, { deleted = false }: Scope = {}): boolean {
    return this.#store.subjects.get(subject)?.versions.some((one) => deleted || one.deleted !== true) === true;
  }

  /** @throws SUBJECT_UNKNOWN */
  versions(subject: string, scope: Scope = {}): readonly SubjectVersion[] {
    const versions = versionsIn(this.#store.subjects.get(subject), scope);
    if (versions.length === 0) throw subjectUnknown(subject);
    return versions;
  }

  /** @throws SUBJECT_UNKNOWN, SCHEMA_VERSION_UNKNOWN */
  version(subject: string, which: number | 'latest', scope: Scope = {}): SubjectVersion {
    const found =
      which === 'latest'
        ? this.#store.subjects.get(subject)?.versions.findLast((one) => scope.deleted || !one.deleted)
        : this.findVersion(subject, which);
    if (found !== undefined && (scope.deleted || !found.deleted)) return found;
    throw this.has(subject, scope) ? versionUnknown(subject, which) : subjectUnknown(subject);
  }

  /** Also finds a soft-deleted version. */
  findVersion(subject: string, version: number): SubjectVersion | undefined {
    const versions = this.#store.subjects.get(subject)?.versions ?? [];
    const found = versions[countWhile(versions.length, (at) => (versions[at]?.version ?? version) < version)];
    return found?.version === version ? found : undefined;
  }

  /** How many versions of the subject were permanently deleted. */
  erasedVersions(subject: string): number {
    return this.#store.subjects.get(subject)?.erased ?? 0;
  }

  /** Finds a schema by id or guid. */
  find(id: number | string): StoredSchema | undefined {
    return typeof id === 'number' ? this.#store.schemas.get(id) : this.#store.withGuid(id);
  }

  /** @throws SCHEMA_UNKNOWN */
  schema(id: number | string): StoredSchema {
    const found = this.find(id);
    if (found === undefined) throw schemaUnknown(`there is no schema ${id}`);
    return found;
  }

  /** Subjects with a version that has this id, including soft-deleted versions. */
  subjectsWith(id: number): ReadonlySet<string> {
    return this.#store.subjectsWith(id);
  }

  usesOf(id: number, scope: Scope = {}): { readonly subject: string; readonly version: number }[] {
    return [...this.subjectsWith(id)].sort().flatMap((subject) => this.usesIn(subject, id, scope));
  }

  usesIn(subject: string, id: number, scope: Scope = {}): { readonly subject: string; readonly version: number }[] {
    const versions = versionsIn(this.#store.subjects.get(subject), scope);
    return versions.filter((one) => one.id === id).map(({ version }) => ({ subject, version }));
  }

  /** Ids of the schemas that refer to one of these versions. */
  referrers(subject: string, versions: readonly number[], scope: Scope = {}): number[] {
    const wanted = new Set(versions);
    const isWanted = (one: SchemaReference): boolean => one.subject === subject && wanted.has(one.version);
    const ids = this.#store.referrersOf(subject).filter((id) => this.schema(id).references.some(isWanted));
    const used = new Set<number>();
    for (const holder of new Set(ids.flatMap((id) => [...this.subjectsWith(id)])))
      for (const { id } of versionsIn(this.#store.subjects.get(holder), scope)) used.add(id);
    return ids.filter((id) => used.has(id));
  }

  /** The subject and all subjects that have a version that refers to it, directly or through other subjects. */
  withDependents(subject: string): Set<string> {
    const found = new Set([subject]);
    for (const name of found)
      for (const id of this.#store.referrersOf(name))
        for (const holder of this.#store.subjectsWith(id)) found.add(holder);
    return found;
  }

  /** The subject's own settings, or the global defaults if no subject is given. */
  ownSettings(subject?: string): SubjectSettings {
    return (subject === undefined ? this.#store.head : this.#store.subjects.get(subject)) ?? {};
  }

  normalizes(subject?: string): boolean | undefined {
    return this.ownSettings(subject).normalize ?? this.#store.head.normalize;
  }

  /** The effective mode. `IMPORT` is reported as `READONLY`. */
  mode(subject?: string): SchemaMode {
    const mode = this.registryMode(subject);
    return mode === 'IMPORT' ? 'READONLY' : mode;
  }

  /** The effective mode, which may be `IMPORT`. */
  registryMode(subject?: string): RegistryMode {
    const mode = this.ownMode() ?? 'READWRITE';
    return mode === 'READONLY_OVERRIDE' ? mode : (this.ownMode(subject) ?? mode);
  }

  /** The subject's own mode, or the default if one is set. */
  ownMode(subject?: string): RegistryMode | undefined {
    const { mode, isImporting } = this.ownSettings(subject);
    return mode === 'READONLY' && isImporting ? 'IMPORT' : mode;
  }

  /** The subject's own setting. */
  ownCompatibility(subject: string): Compatibility | undefined {
    return this.ownSettings(subject).compatibility;
  }

  /** The effective setting for the subject, or the default if no subject is given. */
  compatibility(subject?: string): Compatibility {
    return this.ownSettings(subject).compatibility ?? this.#store.head.compatibility ?? 'BACKWARD';
  }

  keyed(schema: StoredSchema): Keyed {
    return { key: workerKeyOf(schema), source: () => this.sourceOf(schema) };
  }

  /**
   * The schema with everything that it references. There are no cycles, because a reference must name an existing
   * version.
   * @throws SCHEMA_INVALID
   */
  sourceOf({ type, schema, references }: Schema): Source {
    const ids = new Map<string, number>();
    const imports: Source['imports'][number][] = [];
    let bytes = 0;
    const add = ({ name, subject, version }: SchemaReference): void => {
      const id = this.findVersion(subject, version)?.id;
      const target = id === undefined ? undefined : this.find(id);
      if (target?.type !== type)
        throw schemaInvalid(`version ${version} of ${subject} is not a schema of type ${type}`);
      // the first of two references with the same name wins
      if (ids.has(name)) return;
      ids.set(name, target.id);
      bytes += target.schema.length;
      if (ids.size > SCHEMA_LIMITS.references || bytes > SCHEMA_LIMITS.referencedBytes)
        throw schemaInvalid(
          `it refers to more than ${SCHEMA_LIMITS.references} schemas, or ${SCHEMA_LIMITS.referencedBytes} bytes`,
        );
      target.references.forEach(add);
      imports.push({ name, schema: target.schema });
    };
    references.forEach(add);
    return { type, schema, imports };
  }

  /** The characters of a schema and of all that it refers to. */
  sizeOf(id: number): number {
    const schemas = new Set([this.find(id)]);
    for (const one of schemas)
      for (const { subject, version } of one?.references ?? [])
        schemas.add(this.find(this.findVersion(subject, version)?.id ?? 0));
    return [...schemas].reduce((sum, one) => sum + (one?.schema.length ?? 0), 0);
  }
}

export function versionsIn(subject: Subject | undefined, { deleted = false }: Scope = {}): readonly SubjectVersion[] {
  return subject?.versions.filter((version) => deleted || version.deleted !== true) ?? [];
}

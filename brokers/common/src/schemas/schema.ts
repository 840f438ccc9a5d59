/** The registry's types and limits, as documented in docs/reference/features/schemas.md. */

export type SchemaType = 'AVRO' | 'JSON' | 'PROTOBUF';
export const SCHEMA_TYPES: readonly SchemaType[] = ['AVRO', 'JSON', 'PROTOBUF'];

export const COMPATIBILITIES = [
  'NONE',
  'BACKWARD',
  'BACKWARD_TRANSITIVE',
  'FORWARD',
  'FORWARD_TRANSITIVE',
  'FULL',
  'FULL_TRANSITIVE',
] as const;
export type Compatibility = (typeof COMPATIBILITIES)[number];

/** `READONLY_OVERRIDE` as the default mode also applies to subjects that have their own mode. */
export const SCHEMA_MODES = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE'] as const;
export type SchemaMode = (typeof SCHEMA_MODES)[number];

/** The modes of the HTTP interface. */
export type RegistryMode = SchemaMode | 'IMPORT';
export const REGISTRY_MODES: readonly RegistryMode[] = [...SCHEMA_MODES, 'IMPORT'];

/** The settings of one subject, or the defaults. */
export interface SubjectSettings {
  readonly compatibility?: Compatibility;
  /** A schema that differs from a version only in formatting counts as that version. */
  readonly normalize?: boolean;
  readonly mode?: SchemaMode;
  /** Turns `READONLY` into `IMPORT`. */
  readonly isImporting?: boolean;
}

export interface SchemaReference {
  /** The name used in the referring schema: an import, a `$ref`, or the full name of an Avro type. */
  readonly name: string;
  readonly subject: string;
  /** In a request -1 stands for the latest. */
  readonly version: number;
}

/** A schema as a client sends it. */
export interface Schema {
  readonly type: SchemaType;
  readonly schema: string;
  readonly references: readonly SchemaReference[];
}

/** A registered schema. It never changes. */
export interface StoredSchema extends Schema {
  /** The schema's id, which only an import can reuse. */
  readonly id: number;
  /** Derived from the content, so the same schema has one id in all subjects. */
  readonly guid: string;
  /** Digest of its normal form. */
  readonly normal: string;
}

/** A stored schema with the fields that only the registry uses. */
export interface SchemaRow extends StoredSchema {
  /** Its guid in the registry that it was imported from. */
  readonly importedGuid?: string;
  /** Replaces an imported id in workers, which may still cache an erased schema under that id. */
  readonly key?: number;
  /** For each source that was found to have this id: whether it is the same schema there. */
  readonly sameAt?: readonly (readonly [source: string, isSame: boolean])[];
}

export interface SubjectVersion {
  readonly version: number;
  readonly id: number;
  /** Soft-deleted: readers can still get the schema by its id. */
  readonly deleted?: true;
}

export interface Subject extends SubjectSettings {
  readonly name: string;
  /** In ascending order. */
  readonly versions: readonly SubjectVersion[];
  /** How many versions were permanently deleted. */
  readonly erased?: number;
}

export function workerKeyOf({ id, key }: SchemaRow): number {
  return key ?? id;
}

export const SCHEMA_LIMITS = {
  /** Size of one schema, as a JSON string. */
  schemaBytes: 524_288,
  /** Size of all schemas, which each node keeps in memory. */
  totalBytes: 268_435_456,
  subjects: 100_000,
  subjectLength: 255,
  versions: 10_000,
  /** The number and total size of the schemas that one references, directly or indirectly. */
  references: 200,
  referencedBytes: 4_194_304,
  /** Levels of nesting, in a schema and in a payload. */
  depth: 200,
  /** Values in a JSON payload. Parsing allocates each of them, and can't be interrupted. */
  jsonValues: 1_000_000,
  /** Timeout for compiling a schema or comparing two. */
  compileMs: 10_000,
  /** Timeout for checking up to 1 MiB of payloads. */
  checkMs: 2000,
  /** The size of a payload that is decoded, and the number of its values. */
  decodedBytes: 2_097_152,
  decodedValues: 250_000,
  /** After this time, a request starts to decode no more payloads. */
  decodeMs: 5000,
} as const;

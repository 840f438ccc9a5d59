/** The words of the registry, and its limits. docs/schemas.md states them. */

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

/** `READONLY_OVERRIDE` as the default mode also holds for subjects that have a mode of their own. */
export const SCHEMA_MODES = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE'] as const;
export type SchemaMode = (typeof SCHEMA_MODES)[number];

/** Of one subject, or the defaults of all. */
export interface SubjectSettings {
  readonly compatibility?: Compatibility;
  /** A schema that differs from a version only in spelling is that version. */
  readonly normalize?: boolean;
  readonly mode?: SchemaMode;
}

export interface SchemaReference {
  /** As the referring schema spells it: an import, a `$ref`, the full name of an Avro type. */
  readonly name: string;
  readonly subject: string;
  /** In a request -1 stands for the latest. */
  readonly version: number;
}

/** As a client sends it. */
export interface Schema {
  readonly type: SchemaType;
  readonly schema: string;
  readonly references: readonly SchemaReference[];
}

/** Never changes. */
export interface StoredSchema extends Schema {
  /** Never given out twice. */
  readonly id: number;
  /** Follows from the content: the same schema has one id in all subjects. */
  readonly guid: string;
  /** Digest of its normal form. */
  readonly normal: string;
}

export interface SubjectVersion {
  readonly version: number;
  readonly id: number;
  /** Softly: readers still get the schema by its id. */
  readonly deleted?: true;
}

export interface Subject extends SubjectSettings {
  readonly name: string;
  /** In ascending order. */
  readonly versions: readonly SubjectVersion[];
}

export const SCHEMA_LIMITS = {
  /** Of one schema, as a JSON string. */
  schemaBytes: 524_288,
  /** Of all schemas: each node keeps them in memory. */
  totalBytes: 268_435_456,
  subjects: 100_000,
  subjectLength: 255,
  versions: 10_000,
  /** Schemas that one refers to, directly or not, and their bytes. */
  references: 200,
  referencedBytes: 4_194_304,
  /** Levels of nesting, in a schema and in a payload. */
  depth: 200,
  /** Values in a JSON payload: parsing makes an object of each, and can't be interrupted. */
  jsonValues: 1_000_000,
  /** To read a schema, or to compare two. */
  compileMs: 10_000,
  /** To check up to 1 MiB of payloads. */
  checkMs: 2000,
} as const;

/** The schema registry and the validation of records. Not public API. */

export { SchemaCatalog } from '../schemas/catalog.ts';
export type { ImportedVersion } from '../schemas/import.ts';
export type { DecodedPayload, EncodedPayload } from '../schemas/record-decoder.ts';
export { SchemaRegistry } from '../schemas/registry.ts';
export { restoreSchemas } from '../schemas/restore.ts';
export {
  COMPATIBILITIES,
  type Compatibility,
  REGISTRY_MODES,
  type RegistryMode,
  SCHEMA_TYPES,
  type Schema,
  type SchemaReference,
  type SchemaRow,
  type SchemaType,
  type StoredSchema,
  type SubjectSettings,
} from '../schemas/schema.ts';
export { Schemas } from '../schemas/schemas.ts';
export type { WantedSchemas } from '../schemas/source-ids.ts';
export { hasSchema, subjectOf, tableSubjectOf } from '../schemas/topic-subjects.ts';
export { countLostSchemas } from '../schemas/used-schemas.ts';

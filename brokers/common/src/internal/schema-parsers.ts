/** The schema parsers alone, for the thread that writes Parquet. Not public API. */

export { branchName, decodeAvro, valueBranches } from '../schemas/avro/decode.ts';
export { avroOutline } from '../schemas/avro/outline.ts';
export { type AvroType, avroTypeOf } from '../schemas/avro/types.ts';
export { PayloadReader } from '../schemas/bytes.ts';
export { printJson } from '../schemas/decoded.ts';
export { PayloadMismatch, type Source } from '../schemas/format.ts';
export { frameOf } from '../schemas/framing.ts';
export { decodeJson } from '../schemas/json/decode.ts';
export { format as jsonFormat } from '../schemas/json/format.ts';
export { SchemaNode } from '../schemas/json/node.ts';
export { PLAIN_LIMITS, plainVersionsOf } from '../schemas/plain-versions.ts';
export { type FieldDescriptor, LABEL, TYPES } from '../schemas/protobuf/descriptor.ts';
export { format as protobufFormat } from '../schemas/protobuf/format.ts';
export type { Messages } from '../schemas/protobuf/link.ts';
export { rootMessage } from '../schemas/protobuf/payload.ts';
export { withWellKnown } from '../schemas/protobuf/well-known.ts';
export { SCHEMA_LIMITS, type SubjectVersion } from '../schemas/schema.ts';
export type { DecodedValue, LogicalValue } from '../schemas/value.ts';
export { VersionHistory } from '../schemas/version-history.ts';

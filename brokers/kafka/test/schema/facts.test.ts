/** Compares the schema tables, field by field, with Kafka's own message definitions if a copy is available. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { referencePath } from '../../../../test/support/reference-files.ts';
import { apis } from '../../src/api/registry.ts';
import { type Fields, type FieldType, fieldOf, inRange, type MessageTable } from '../../src/schema/table.ts';

const schemas = referencePath('ROBUSTMQ_KAFKA_SCHEMAS');

/** Old message versions with a field that Kafka's definitions no longer include. They are not compared. */
const VERSIONS_WITH_REMOVED_FIELDS: ReadonlySet<string> = new Set([
  'OffsetCommitRequest 1',
  'DescribeConfigsResponse 0',
  'ListOffsetsRequest 0',
  'ListOffsetsResponse 0',
]);

interface FieldDefinition {
  readonly name: string;
  readonly type: string;
  readonly versions?: string;
  readonly nullableVersions?: string;
  readonly taggedVersions?: string;
  readonly tag?: number;
  readonly default?: string | number;
  readonly fields?: readonly FieldDefinition[];
}

interface MessageDefinition {
  readonly apiKey: number;
  readonly validVersions: string;
  readonly flexibleVersions: string;
  readonly fields: readonly FieldDefinition[];
}

if (schemas === undefined)
  console.warn('SKIPPED: set ROBUSTMQ_KAFKA_SCHEMAS to compare the schema tables with the Kafka message definitions');

describe.skipIf(schemas === undefined)('the schema tables agree with the definitions of Kafka', () => {
  it.each([...apis.values()])('$api.name $min-$max', ({ api, min, max }) => {
    for (const [table, kind] of [
      [api.request, 'Request'],
      [api.response, 'Response'],
    ] as const) {
      const definition = read(`${api.name}${kind}.json`);
      expect(definition.apiKey).toBe(api.key);
      expect(table.versions).toBe(`${min}-${max}`);
      const newest = Number(definition.validVersions.split('-').at(-1));
      expect(max).toBeLessThanOrEqual(newest);
      for (let version = min; version <= max; version++) {
        expect(inRange(version, table.flexible), `flexible ${version}`).toBe(
          inRange(version, definition.flexibleVersions),
        );
        const message = `${api.name}${kind} ${version}`;
        if (!VERSIONS_WITH_REMOVED_FIELDS.has(message))
          expect(summarizeOurs(table, version), message).toEqual(summarizeTheirs(definition.fields, version));
      }
    }
  });
});

function read(file: string): MessageDefinition {
  const text = readFileSync(join(schemas ?? '', file), 'utf8');
  const definition = JSON.parse(text.replace(/^\s*\/\/.*$/gm, ''));
  const inlined = (fieldDefinition) => {
    const common = definition.commonStructs?.find(({ name }) => fieldDefinition.type.replace('[]', '') === name);
    return { ...fieldDefinition, fields: (fieldDefinition.fields ?? common?.fields)?.map(inlined) };
  };
  return inlined(definition);
}

type FieldSummary = readonly [
  name: string,
  type: string,
  nullable: boolean,
  tag: number | null,
  fallback: string,
  inner: unknown,
];

function summarizeOurs(table: MessageTable, version: number): FieldSummary[] {
  return summarizeFields(table.fields, version);
}

function summarizeFields(fields: Fields, version: number): FieldSummary[] {
  return Object.entries(fields).flatMap(([name, spec]) => {
    const field = fieldOf(spec);
    if (!inRange(version, field.versions)) return [];
    const element: FieldType = Array.isArray(field.type) ? (field.type[0] as FieldType) : field.type;
    const kind = typeof element === 'string' ? element : 'struct';
    const line: FieldSummary = [
      name,
      Array.isArray(field.type) ? `[]${kind}` : kind,
      field.nullable !== undefined && inRange(version, field.nullable),
      field.tag ?? null,
      normalizeDefault(field.default, Array.isArray(field.type) ? 'array' : kind),
      typeof element === 'string' ? null : summarizeFields(element as Fields, version),
    ];
    return [line];
  });
}

function summarizeTheirs(definition: readonly FieldDefinition[], version: number): FieldSummary[] {
  return definition.flatMap((fieldDefinition) => {
    if (!inRange(version, fieldDefinition.versions)) return [];
    const bare = fieldDefinition.type.replace('[]', '');
    const kind = fieldDefinition.fields === undefined ? bare : 'struct';
    const array = fieldDefinition.type.startsWith('[]');
    const line: FieldSummary = [
      fieldDefinition.name.charAt(0).toLowerCase() + fieldDefinition.name.slice(1),
      array ? `[]${kind}` : kind,
      fieldDefinition.nullableVersions !== undefined && inRange(version, fieldDefinition.nullableVersions),
      fieldDefinition.taggedVersions !== undefined && inRange(version, fieldDefinition.taggedVersions)
        ? (fieldDefinition.tag ?? null)
        : null,
      normalizeDefault(fieldDefinition.default, array ? 'array' : kind),
      fieldDefinition.fields === undefined ? null : summarizeTheirs(fieldDefinition.fields, version),
    ];
    return [line];
  });
}

/** Normalizes a default value. A missing default is the type's zero value. */
function normalizeDefault(value: string | number | boolean | null | undefined, kind: string): string {
  if (value === undefined) {
    if (kind === 'array' || kind === 'struct') return kind;
    return kind === 'bool' ? 'false' : kind.startsWith('int') ? '0' : '';
  }
  const text = String(value);
  return text.startsWith('0x') ? String(Number(text)) : text;
}

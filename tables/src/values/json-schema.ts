/** Only types are taken from a JSON Schema. Values are not validated again, because a pattern can run forever. */
import { decodeJson, jsonFormat, type SchemaNode, type Source } from '@robustmq/broker-common/internal/schema-parsers';
import { asRoot, type LazyShape, type ScalarShape, type ValueReader } from './shape.ts';

/** How many subschemas are considered for one value. */
const MAX_SUBSCHEMAS = 32;

const SCALARS: Readonly<Record<string, ScalarShape>> = {
  boolean: 'boolean',
  integer: 'long',
  number: 'double',
  'integer,number': 'double',
  string: 'string',
};

export function jsonReader(source: Source): ValueReader {
  const shaped = asRoot(shapeOf([jsonFormat.compile(source).root]));
  return (payload) => shaped(decodeJson(payload));
}

/** The shape of the values that match all these schemas. */
function shapeOf(schemas: readonly SchemaNode[]): LazyShape {
  const nodes = schemas.slice(0, MAX_SUBSCHEMAS);
  for (const node of nodes) nodes.push(...impliedBy(node).slice(0, MAX_SUBSCHEMAS - nodes.length));
  const type = nodes.map(typeOf).find((one) => one !== undefined);
  // `exception` exempts some members from `keyword`
  const membersOf = (keyword: string, exception: string): SchemaNode[] =>
    nodes.flatMap((node) => (node.child(exception) ? [] : (node.child(keyword) ?? [])));
  if (type === 'array') return { kind: 'list', of: () => shapeOf(membersOf('items', 'prefixItems')) };
  if (type !== undefined && type !== 'object') return SCALARS[type] ?? 'json';
  const objects = nodes.filter((node) => node.child('properties') !== undefined);
  const name = objects.map(({ at }) => at).join();
  if (objects.length > 0)
    return { kind: 'struct', name, isAssumed: type === undefined, fields: () => fieldsOf(objects) };
  const values = membersOf('additionalProperties', 'patternProperties').filter(
    ({ schema }) => typeof schema === 'object',
  );
  return type === 'object' && values.length > 0 ? { kind: 'map', of: () => shapeOf(values) } : 'json';
}

/** The subschemas that every value other than null must match too. */
function impliedBy(node: SchemaNode): SchemaNode[] {
  const choices = ['anyOf', 'oneOf'].flatMap((keyword) => {
    const branches = [...node.members(keyword).values()].filter((branch) => typeOf(branch) !== '');
    return branches.length === 1 ? branches : [];
  });
  return [...targetOf(node), ...node.members('allOf').values(), ...choices];
}

function targetOf(node: SchemaNode): SchemaNode[] {
  const { $ref } = node.keywords;
  try {
    return typeof $ref === 'string' ? [node.follow($ref)] : [];
  } catch {
    // some anchors resolve only during validation; the value is then stored as JSON
    return [];
  }
}

/** The declared types other than null, sorted and joined by commas. */
function typeOf({ keywords }: SchemaNode): string | undefined {
  if (keywords.type !== undefined)
    return [keywords.type]
      .flat()
      .filter((type) => type !== 'null')
      .sort()
      .join();
  const values: unknown[] = Array.isArray(keywords.enum) ? keywords.enum : [keywords.const];
  return values.every((value) => typeof value === 'string' || value === null) ? 'string' : undefined;
}

function fieldsOf(objects: readonly SchemaNode[]): [string, LazyShape][] {
  const properties = objects.flatMap((node) => [...node.members('properties')]);
  const byName = Map.groupBy(properties, ([name]) => name);
  return [...byName].map(([name, declarations]) => [name, shapeOf(declarations.map(([, node]) => node))]);
}

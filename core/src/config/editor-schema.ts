import type { JsonSchema } from '../runtime/json-schema.ts';
import { UNIT_PATTERNS } from '../runtime/units.ts';
import { FORMATS } from './formats.ts';
import { inferUnits } from './infer-units.ts';
import { CORE_SCHEMA } from './schema.ts';

export interface PluginSchemas {
  /** Keyed by the value of `use`. */
  readonly engines: ReadonlyMap<string, JsonSchema>;
  /** By the broker's name in the config. */
  readonly brokers: ReadonlyMap<string, JsonSchema>;
}

/**
 * One JSON Schema (draft-07) for the whole file, for editors. It covers the settings of core and of the given plug-ins.
 */
export function composeSchema(plugins: PluginSchemas): JsonSchema {
  const properties = recordOf(CORE_SCHEMA.properties);
  const engines = recordOf(properties.engines);
  const brokers = recordOf(properties.brokers);
  const engineItem = recordOf(engines.additionalProperties);
  const brokerItem = recordOf(brokers.additionalProperties);
  return toEditorSchema({
    $schema: 'http://json-schema.org/draft-07/schema#',
    title: 'RobustMQ configuration',
    ...CORE_SCHEMA,
    properties: {
      ...properties,
      engines: {
        ...engines,
        properties: {
          local: predefinedInstanceSchema(engineItem, plugins.engines.get('local-file')),
          memory: predefinedInstanceSchema(engineItem, plugins.engines.get('memory')),
        },
        additionalProperties: {
          ...engineItem,
          allOf: [...plugins.engines].map(([use, schema]) => ({
            if: { properties: { use: { const: use } }, required: ['use'] },
            // biome-ignore lint/suspicious/noThenProperty: a keyword of JSON Schema
            then: withCommonSettings(schema, recordOf(engineItem.properties)),
          })),
        },
      },
      brokers: {
        ...brokers,
        properties: Object.fromEntries(
          [...plugins.brokers].map(([name, schema]) => [
            name,
            withCommonSettings(schema, recordOf(brokerItem.properties)),
          ]),
        ),
      },
    },
  });
}

/** The schema of a predefined engine instance, which needs no `use` setting. */
function predefinedInstanceSchema(item: JsonSchema, schema: JsonSchema | undefined): JsonSchema {
  return withCommonSettings(schema ?? { type: 'object' }, recordOf(item.properties));
}

function withCommonSettings(schema: JsonSchema, own: JsonSchema): JsonSchema {
  return { ...schema, properties: { ...own, ...recordOf(inferUnits(schema).properties) } };
}

/**
 * Editors don't know our custom keywords, so `unit` becomes a pattern of the strings it allows, and the others are
 * removed.
 */
function toEditorSchema(schema: JsonSchema): JsonSchema {
  const walk = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(walk);
    if (typeof value !== 'object' || value === null) return value;
    const entries = Object.fromEntries(
      Object.entries(value)
        // under `properties` the key would be a setting with that name, whose value is not a boolean
        .filter(([key, inner]) => inner !== true || (key !== 'localPath' && key !== 'secret'))
        .filter(([key, inner]) => key !== 'format' || !FORMATS.has(inner))
        .map(([key, inner]) => [key, walk(inner)]),
    );
    const allowsNever = entries.allowNever === true;
    if (allowsNever) delete entries.allowNever;
    const { unit, minimum, maximum, type, ...rest } = entries;
    if (allowsNever && type === 'object')
      return { ...entries, type: ['object', 'string'], pattern: `^(?=.*[A-Za-z])${UNIT_PATTERNS.ms.slice(1)}` };
    if (unit !== 'ms' && unit !== 'bytes') return entries;
    const number = {
      type,
      ...(minimum === undefined ? {} : { minimum }),
      ...(maximum === undefined ? {} : { maximum }),
    };
    return { ...rest, anyOf: [number, { type: 'string', pattern: UNIT_PATTERNS[unit] }] };
  };
  // `walk` returns an object when given an object
  return walk(schema) as JsonSchema;
}

function recordOf(value: unknown): Readonly<Record<string, JsonSchema>> {
  // keywords of schemas made in this file, or `properties` of a plug-in's schema that ajv has accepted
  return (value ?? {}) as Readonly<Record<string, JsonSchema>>;
}

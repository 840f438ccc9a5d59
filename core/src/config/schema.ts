import { NO_ARCHIVE } from '../adapter.ts';
import { NODE_ROLES } from '../cluster/roles.ts';
import type { JsonSchema } from '../plugin/schema.ts';
import { DEFAULT_MESSAGE_BYTES } from '../topics/policy.ts';
import { ACCESS_SCHEMA } from './access-schema.ts';
import { CLUSTER_SCHEMA } from './cluster-schema.ts';
import { FORMATS } from './formats.ts';
import { inferUnits } from './infer-units.ts';
import { INSECURE_SCHEMA } from './insecure-schema.ts';
import { META_SCHEMA } from './meta-schema.ts';
import { TLS_SCHEMA } from './tls-schema.ts';
import { UNIT_PATTERNS } from './units.ts';

/** Names of engine instances and brokers in the config; they become directory names and labels. */
const INSTANCE_NAME: JsonSchema = {
  pattern: '^[a-z0-9][a-z0-9_-]{0,62}$',
  description: 'Names are 1 to 63 lower case letters, digits, _ and -',
};

const port = (fallback: number, what: string): JsonSchema => ({
  type: 'integer',
  minimum: 0,
  maximum: 65_535,
  default: fallback,
  description: `Port of ${what}; 0 picks a free port`,
});

const section = (description: string, properties: Readonly<Record<string, JsonSchema>>): JsonSchema => ({
  type: 'object',
  description,
  additionalProperties: false,
  default: {},
  properties,
});

const duration = (description: string, fallback?: number, minimum = 1): JsonSchema => ({
  type: 'integer',
  unit: 'ms',
  minimum,
  description,
  ...(fallback === undefined ? {} : { default: fallback }),
});

const orNever = (schema: JsonSchema): JsonSchema => ({ ...schema, allowNever: true });

const size = (description: string, fallback?: number, minimum = 1): JsonSchema => ({
  type: 'integer',
  unit: 'bytes',
  minimum,
  description,
  ...(fallback === undefined ? {} : { default: fallback }),
});

/**
 * The settings of a topic, as accepted by rules, `defaults` and the Admin API. The defaults are the cluster-wide ones.
 */
export const TOPIC_SETTINGS: Readonly<Record<string, JsonSchema>> = {
  engine: { type: 'string', default: 'local', description: 'Engine instance for new segments' },
  engineSettings: {
    type: 'object',
    default: {},
    description: 'Settings of the engine for this topic',
  },
  shards: {
    type: 'integer',
    minimum: 1,
    maximum: 10_000,
    default: 1,
    description: 'Number of shards (Kafka partitions) of a new topic',
  },
  retention: orNever(
    section('How long a shard keeps its segments; a duration such as 7d sets ms; never: no limit by age or size', {
      ms: duration('Delete a segment this long after its last append; never: keep all', 604_800_000, -1),
      bytes: size('Delete the oldest segments of a shard that is larger than this', -1, -1),
    }),
  ),
  segment: section('When a shard rolls to a new segment', {
    bytes: size('Roll the segment at this size', 134_217_728, 1024),
    ms: duration('Roll the segment at this age', 86_400_000),
  }),
  cleanup: {
    type: 'string',
    enum: ['delete', 'compact', 'compact,delete'],
    default: 'delete',
    description: 'delete: delete old segments; compact: keep the newest record of each key; compact,delete: both',
  },
  deleteRetentionMs: orNever(duration('How long a compacted topic keeps a tombstone; never: keep all', 86_400_000, 0)),
  minCompactionLagMs: duration('Keep each record at least this long before compaction may drop it', 0, 0),
  maxCompactionLagMs: orNever(
    duration('Compact once a record has waited this long, regardless of `minDirtyRatio`; no limit unless set'),
  ),
  minDirtyRatio: {
    type: 'number',
    minimum: 0,
    maximum: 1,
    default: 0.5,
    description: 'Compact a topic once this share of its bytes is new',
  },
  maxMessageBytes: size(
    'Largest batch of records that a client may send; the default is lower if the engine has a lower limit',
    DEFAULT_MESSAGE_BYTES,
  ),
  messageTtlMs: duration(
    'A record without an expiry of its own expires this long after its timestamp; never unless set',
    undefined,
    -1,
  ),
  deadLetterTopic: {
    type: 'string',
    minLength: 1,
    description:
      'Topic for messages that consumers rejected, or failed to process `maxDeliveries` times; none unless set',
  },
  maxDeliveries: {
    type: 'integer',
    minimum: 1,
    maximum: 32_767,
    description: 'Failed deliveries after which a message is given up; 5 unless set',
  },
  valueSchema: {
    type: 'string',
    minLength: 1,
    maxLength: 255,
    description:
      "Reject values that do not conform to this schema registry subject; %t: the topic's name; none: accept all",
  },
  keySchema: { type: 'string', minLength: 1, maxLength: 255, description: 'Like `valueSchema`, for keys' },
  schemaFraming: {
    type: 'string',
    enum: ['any', 'confluent', 'plain'],
    description:
      'confluent: validated payloads must begin with a schema id; plain: they have none; any (the default): either',
  },
  archive: section('Where and when old segments are archived', {
    to: {
      type: 'string',
      minLength: 1,
      default: NO_ARCHIVE,
      description: 'Engine instance to archive to, such as one on S3; none: no archive',
    },
    after: duration('Archive a segment this long after its last append', 600_000),
    keepLocal: orNever(
      duration(
        "Delete the copy on the topic's own engine this long after the last append; never: only by retention",
        3_600_000,
        0,
      ),
    ),
  }),
};

/**
 * The same settings, all optional and without defaults. Used for rules and for requests to alter a topic, where `null`
 * resets a setting.
 */
export function topicOverrides(options: { readonly nullable: boolean }): Readonly<Record<string, JsonSchema>> {
  return Object.fromEntries(
    Object.entries(TOPIC_SETTINGS).map(([name, schema]) => [name, withoutDefaults(schema, options.nullable)]),
  );
}

function withoutDefaults(schema: JsonSchema, nullable: boolean): JsonSchema {
  const { default: _, ...rest } = schema;
  if (typeof rest.properties === 'object' && rest.properties !== null) {
    // keywords are untyped here; `section` above built this schema
    const properties = rest.properties as Readonly<Record<string, JsonSchema>>;
    return {
      ...rest,
      properties: Object.fromEntries(
        Object.entries(properties).map(([name, inner]) => [name, withoutDefaults(inner, nullable)]),
      ),
    };
  }
  if (!nullable) return rest;
  const { enum: values, ...open } = rest;
  return { ...open, type: [rest.type, 'null'], ...(Array.isArray(values) ? { enum: [...values, null] } : {}) };
}

const PLUGIN_USE: JsonSchema = {
  type: 'string',
  localPath: true,
  minLength: 1,
  description: 'A first-party name, a package, or a ./path',
};

/** All settings except the plug-ins' own, which are validated afterwards against the plug-ins' schemas. */
export const CORE_SCHEMA: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  patternProperties: { '^x-': { description: 'Not a setting: a place to define YAML anchors (&name)' } },
  properties: {
    data: {
      type: 'string',
      localPath: true,
      format: 'directory',
      minLength: 1,
      default: './data',
      description: "Data directory; a relative path in a file is resolved against that file's folder",
    },
    node: section('This node', {
      id: { type: 'integer', minimum: 0, maximum: 2_147_483_647, default: 1, description: 'Id of the node' },
      drainTimeoutMs: duration('How long a shutdown waits for requests in flight', 10_000, 0),
      failureTimeoutMs: duration(
        'In a cluster: how long this node may miss heartbeats before its shards go to other nodes. Up to three times as long while it starts or is overloaded',
        2000,
        1000,
      ),
      restoreCheck: {
        type: 'string',
        enum: ['copies', 'unclean', 'off'],
        default: 'copies',
        description:
          'When a starting node checks its data against the other nodes before taking part in the cluster. copies: if its directory was copied or restored; unclean: also after every crash, for block-level snapshots; off: never, which also releases a node that is waiting for the check',
      },
      zone: {
        type: 'string',
        minLength: 1,
        maxLength: 63,
        description: 'Rack or availability zone; a cluster spreads shards and replicas over zones',
      },
    }),
    roles: {
      type: 'array',
      default: [...NODE_ROLES],
      minItems: 1,
      uniqueItems: true,
      items: { type: 'string', enum: [...NODE_ROLES] },
      description:
        'What this node does in a cluster. meta: stores the metadata; broker: owns shards and serves clients; journal: stores replicas',
    },
    engines: {
      type: 'object',
      description: 'Engine instances by name; `local` (local-file) and `memory` (memory) always exist',
      default: {},
      propertyNames: INSTANCE_NAME,
      additionalProperties: { type: 'object', required: ['use'], properties: { use: PLUGIN_USE } },
    },
    topics: {
      type: 'array',
      description: 'Rules for topics; the first one whose pattern matches the name applies',
      default: [],
      maxItems: 1000,
      items: {
        type: 'object',
        additionalProperties: false,
        required: ['match'],
        properties: {
          match: {
            type: 'string',
            minLength: 1,
            maxLength: 249,
            description: 'Pattern for topic names: * matches any number of characters, ? matches one',
          },
          ...topicOverrides({ nullable: false }),
        },
      },
    },
    defaults: section('Default settings of topics, which a topic or a rule can override', TOPIC_SETTINGS),
    autoCreateTopics: {
      type: 'boolean',
      default: true,
      description: 'Create a topic when a client first uses it',
    },
    brokers: {
      type: 'object',
      description: 'Protocols by name; mqtt and kafka are on unless enabled is false',
      default: {},
      propertyNames: INSTANCE_NAME,
      additionalProperties: {
        type: 'object',
        properties: {
          use: PLUGIN_USE,
          enabled: { type: 'boolean', default: true, description: 'false: this broker is not started' },
        },
      },
    },
    later: section('Delayed messages', {
      topic: {
        type: 'string',
        format: 'topic-name',
        pattern: '^[A-Za-z0-9._-]{1,249}$',
        description: 'Topic to which Kafka producers send delayed messages; none unless set',
      },
      maxMessages: {
        type: 'integer',
        minimum: 0,
        maximum: 100_000_000,
        default: 10_000_000,
        description: 'Maximum number of pending delayed messages in the cluster; each uses 16 bytes of memory',
      },
    }),
    admin: section('Admin API: health, metrics, topics', {
      host: { type: 'string', format: 'bind-host', minLength: 1, default: '127.0.0.1', description: 'Address to bind' },
      port: port(9644, 'the Admin API'),
      tls: TLS_SCHEMA,
      insecure: INSECURE_SCHEMA,
      allowedHosts: {
        type: 'array',
        maxItems: 100,
        items: { type: 'string', pattern: '^(\\*\\.)?[A-Za-z0-9._-]+$', description: 'A host name without a port' },
        description:
          "Host names that browsers may use without a login, in addition to IP addresses and the node's own names; *.example.com for all subdomains",
      },
    }),
    access: ACCESS_SCHEMA,
    cluster: CLUSTER_SCHEMA,
    meta: META_SCHEMA,
    log: section('Log of the node, on standard error', {
      level: {
        type: 'string',
        enum: ['debug', 'info', 'warn', 'error'],
        default: 'info',
        description: 'Lowest level that is logged',
      },
      format: {
        type: 'string',
        enum: ['text', 'json'],
        default: 'text',
        description: 'Format of a line',
      },
    }),
    memory: section('Memory for requests', {
      requestBytes: size(
        'Memory limit for requests between socket and engine, shared by all brokers',
        134_217_728,
        4_194_304,
      ),
    }),
    snapshots: section('Where snapshots are kept: set one of the two', {
      dir: {
        type: 'string',
        localPath: true,
        format: 'directory',
        minLength: 1,
        description: "A directory; a relative path in a file is resolved against that file's folder",
      },
      engine: { type: 'string', minLength: 1, description: 'An s3 engine instance, whose bucket is used' },
    }),
    storage: section('Storage layer', {
      deleteGraceMs: duration('How long a replaced or dropped segment stays readable', 60_000, 0),
      maintenanceIntervalMs: duration(
        'Interval between rounds of retention, merging, compaction, archiving and moves to another engine',
        30_000,
        10,
      ),
      recoverTimeoutMs: duration('How long an append waits for the recovery of a failed writer', 10_000),
      movesAtOnce: {
        type: 'integer',
        minimum: 1,
        maximum: 64,
        default: 2,
        description: 'Number of shards whose segments are archived, restored or moved to another engine concurrently',
      },
      manifestIntervalMs: duration('Interval between manifests, which list the contents of an archive', 60_000, 10),
      maxClockStepMs: duration(
        'If the clock is more than this ahead of the time when the data was last used, nothing is deleted by age until you run `robust-server clock accept`',
        86_400_000,
      ),
      shardWindowBytes: size('Limit for appends of one shard that are not durable yet', 8_388_608, 2_097_152),
    }),
  },
};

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
  return editorForm({
    $schema: 'http://json-schema.org/draft-07/schema#',
    title: 'RobustMQ configuration',
    ...CORE_SCHEMA,
    properties: {
      ...properties,
      engines: {
        ...engines,
        properties: {
          local: instanceOf(engineItem, plugins.engines.get('local-file')),
          memory: instanceOf(engineItem, plugins.engines.get('memory')),
        },
        additionalProperties: {
          ...engineItem,
          allOf: [...plugins.engines].map(([use, schema]) => ({
            if: { properties: { use: { const: use } }, required: ['use'] },
            // biome-ignore lint/suspicious/noThenProperty: a keyword of JSON Schema
            then: withOwn(schema, recordOf(engineItem.properties)),
          })),
        },
      },
      brokers: {
        ...brokers,
        properties: Object.fromEntries(
          [...plugins.brokers].map(([name, schema]) => [name, withOwn(schema, recordOf(brokerItem.properties))]),
        ),
      },
    },
  });
}

/** A predefined instance needs no `use`. */
function instanceOf(item: JsonSchema, schema: JsonSchema | undefined): JsonSchema {
  return withOwn(schema ?? { type: 'object' }, recordOf(item.properties));
}

function withOwn(schema: JsonSchema, own: JsonSchema): JsonSchema {
  return { ...schema, properties: { ...own, ...recordOf(inferUnits(schema).properties) } };
}

/**
 * Editors don't know our custom keywords, so `unit` becomes a pattern of the strings it allows, and the others are
 * removed.
 */
function editorForm(schema: JsonSchema): JsonSchema {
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
  // an object in, an object out
  return walk(schema) as JsonSchema;
}

function recordOf(value: unknown): Readonly<Record<string, JsonSchema>> {
  // keywords of schemas made in this file, or `properties` of a plug-in's schema that ajv has accepted
  return (value ?? {}) as Readonly<Record<string, JsonSchema>>;
}

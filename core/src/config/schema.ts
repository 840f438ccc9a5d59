import { NODE_ROLES } from '../broker/roles.ts';
import { DEFAULT_REMOVE_AFTER_MS } from '../membership/disposable-rows.ts';
import type { JsonSchema } from '../runtime/json-schema.ts';
import { DEFAULT_INTERNAL_SHARDS, MAX_INTERNAL_SHARDS } from '../settings/internal.ts';
import { ACCESS_SCHEMA } from './access-schema.ts';
import { CLUSTER_SCHEMA } from './cluster-schema.ts';
import { INSECURE_SCHEMA } from './insecure-schema.ts';
import { META_SCHEMA } from './meta-schema.ts';
import { duration, port, section, size } from './schema-builders.ts';
import { SOURCE_SCHEMA } from './sources-schema.ts';
import { TABLES_SCHEMA } from './tables-schema.ts';
import { TLS_SCHEMA } from './tls-schema.ts';
import { TOPIC_SETTINGS, topicOverrides } from './topic-schema.ts';

/** Names of engine instances and brokers in the config; they become directory names and labels. */
export const INSTANCE_NAME: JsonSchema = {
  pattern: '^[a-z0-9][a-z0-9_-]{0,62}$',
  description: 'Names are 1 to 63 lower case letters, digits, _ and -',
};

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
      description: 'Data directory',
    },
    node: section('This node', {
      id: { type: 'integer', minimum: 0, maximum: 2_147_483_647, default: 1, description: 'Id of the node' },
      drainTimeoutMs: duration(
        'How long a shutdown waits for its handover of shards and for requests in flight',
        10_000,
        0,
      ),
      failureTimeoutMs: duration(
        'In a cluster: how long this node may miss heartbeats before its shards go to other nodes. Up to three times as long while it starts or is overloaded',
        2000,
        1000,
      ),
      disposable: {
        type: 'boolean',
        default: false,
        description:
          'A broker that keeps no state: it joins as a new node at every start, and is removed when it stops. Needs roles: [broker]',
      },
      removeAfterMs: duration(
        'How long this node, if it is disposable, may be down before the controller removes it',
        DEFAULT_REMOVE_AFTER_MS,
        1000,
      ),
      restoreCheck: {
        type: 'string',
        enum: ['copies', 'unclean', 'off'],
        default: 'copies',
        description:
          'When a starting node checks its data against the other nodes before taking part in the cluster. copies: if its directory was copied or restored; unclean: also after every crash, for block-level snapshots; off: never, which also releases a node that is waiting for the check',
      },
      takeOverStoresBefore: {
        type: 'string',
        pattern: '^\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d(:\\d\\d(\\.\\d+)?)?Z$',
        description:
          'For one start from a backup: takes over the stores that the original last used before this time, such as 2026-01-31T12:00Z. The start waits for all stores, and fails if the original is running',
      },
      zone: {
        type: 'string',
        minLength: 1,
        maxLength: 63,
        description: 'Rack or availability zone; a cluster spreads shards and replicas over zones',
      },
      machine: {
        type: 'string',
        minLength: 1,
        maxLength: 253,
        description:
          'Name of the machine, if several nodes run on it; the journal stores at most one replica of a segment on each machine',
      },
      scheduledOn: {
        type: 'string',
        minLength: 1,
        maxLength: 253,
        description:
          'Name of the machine that a scheduler such as Kubernetes has chosen for this node. The cluster warns if members share one; unlike `machine`, it does not affect replicas',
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
    engineTemplates: {
      type: 'object',
      description:
        'Credentials, endpoints and directories that `engines add` may use, by name; written like engine instances, but may omit the bucket',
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
    memory: section('Memory of the node', {
      totalBytes: size(
        "Memory that the node should stay below. It lowers the limits of pools and caches that are not set explicitly. Unless set, the container's limit, or the memory of a machine with at most 2 GiB",
        undefined,
        268_435_456,
      ),
      requestBytes: size(
        'Memory limit for requests between socket and engine, shared by all brokers',
        134_217_728,
        4_194_304,
      ),
    }),
    snapshots: section('Backups of the whole cluster. Set `dir` or `engine`', {
      dir: {
        type: 'string',
        localPath: true,
        format: 'directory',
        minLength: 1,
        description: 'Directory for snapshots',
      },
      engine: { type: 'string', minLength: 1, description: 'An instance on an object store, such as s3 or azure' },
      every: {
        ...duration('Take a snapshot this often, from 1s to 1d. Unset: only by command', undefined, 1000),
        maximum: 86_400_000,
      },
      keep: duration(
        'Keep scheduled snapshots for this long, 7d if unset: all for an hour, hourly ones for a day, then daily ones. The newest is always kept',
        undefined,
        1000,
      ),
      copyArchives: {
        type: 'boolean',
        description: 'Make scheduled snapshots also copy the records that an archive has, as manual ones do',
      },
      keepDeleted: {
        type: 'boolean',
        description:
          'Unless false, disks and stores keep deleted records for snapshots.keep, beyond storage.eraseWithinMs, so that `topic restore` can undo a mistake',
      },
    }),
    tables: TABLES_SCHEMA,
    sources: {
      type: 'object',
      description: 'Kafka clusters to mirror, by name. Set the same sources on every broker',
      maxProperties: 32,
      propertyNames: INSTANCE_NAME,
      additionalProperties: SOURCE_SCHEMA,
    },
    storage: section('Storage layer', {
      deleteGraceMs: duration('How long a replaced or dropped segment stays readable', 60_000, 0),
      eraseWithinMs: duration(
        'Deleted records leave the store within this time, also from objects that they share with other topics',
        86_400_000,
        1000,
      ),
      maintenanceIntervalMs: duration(
        'Interval between rounds of retention, merging, compaction, archiving and moves to another engine',
        30_000,
        10,
      ),
      recoverTimeoutMs: duration('How long an append waits for room in its engine, or for a writer to recover', 10_000),
      movesAtOnce: {
        type: 'integer',
        minimum: 1,
        maximum: 64,
        default: 2,
        description:
          'Number of shards whose segments are archived, restored or moved concurrently, for each pair of source and target instance',
      },
      maxShards: {
        type: 'integer',
        minimum: 1,
        description:
          'Refuse to create or grow a topic if all topics, except internal ones, would have more shards than this. If unset, the node only warns above 100,000. The node that handles the request checks it, so set it on every node',
      },
      manifestIntervalMs: duration('Interval between manifests, which list the contents of an archive', 60_000, 10),
      maxClockStepMs: duration(
        'If the clock is more than this ahead of the time when the data was last used, nothing is deleted by age until you run `robust-server clock accept`',
        86_400_000,
      ),
      shardWindowBytes: size('Limit for appends of one shard that are not durable yet', 8_388_608, 2_097_152),
      internalShards: {
        type: 'integer',
        minimum: 1,
        maximum: MAX_INTERNAL_SHARDS,
        description: `Shards of each internal topic, and so the most nodes that can hold groups, sessions and queues; ${DEFAULT_INTERNAL_SHARDS} unless set. Ignored once an internal topic exists`,
      },
    }),
  },
};

import type { ListenerSettings } from '@robustmq/broker-common';
import { listenersSchema } from '@robustmq/broker-common/internal/net';
import type { JsonSchema } from '@robustmq/core';
import { INSECURE_SCHEMA } from '@robustmq/core/internal/settings';

/** `brokers.kafka.*` in the config. */
export interface KafkaSettings {
  readonly host: string;
  readonly port: number;
  /**
   * The `host:port` that Metadata tells clients to connect to. Defaults to the listener's address or, for a wildcard,
   * the address that the client connected to.
   */
  readonly advertised?: string;
  readonly listeners?: readonly ListenerSettings[];
  readonly maxConnections: number;
  readonly maxRequestBytes: number;
  readonly maxFetchBytes: number;
  readonly maxInFlightPerConnection: number;
  readonly maxOutputBytesPerConnection: number;
  readonly maxResponseBytes: number;
  readonly idleTimeoutMs: number;
  readonly groupInitialRebalanceDelayMs: number;
  readonly groupMinSessionTimeoutMs: number;
  readonly groupMaxSessionTimeoutMs: number;
  readonly groupConsumerSessionTimeoutMs?: number;
  readonly groupConsumerHeartbeatIntervalMs?: number;
  readonly groupMaxMembers: number;
  readonly offsetMetadataMaxBytes: number;
  readonly offsetsRetentionMs: number;
  readonly transactionMaxTimeoutMs?: number;
  readonly transactionalIdExpiryMs?: number;
  readonly checkRecords?: 'all' | 'uncompressed' | 'none';
  readonly replicasInLeaderZone?: boolean;
}

const MIB = 1024 * 1024;

export const settingsSchema: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  properties: {
    host: { type: 'string', format: 'bind-host', default: '127.0.0.1', description: 'Address the listener binds.' },
    port: { type: 'integer', minimum: 0, maximum: 65535, default: 9092, description: 'Port; 0 picks a free one.' },
    advertised: {
      type: 'string',
      format: 'host-port',
      pattern: '^.+:[0-9]{1,5}$',
      description:
        'host:port that Metadata returns to clients, when they reach this node by another address than `host`.',
    },
    insecure: INSECURE_SCHEMA,
    listeners: listenersSchema({ advertised: true }),
    maxConnections: {
      type: 'integer',
      minimum: 1,
      default: 10_000,
      description: 'Connections above this limit are closed immediately.',
    },
    maxRequestBytes: {
      type: 'integer',
      minimum: 1024,
      maximum: 1024 * MIB,
      default: 100 * MIB,
      description:
        'Maximum request size, like `socket.request.max.bytes` in Kafka. A connection that announces a larger request is closed before the request is buffered.',
    },
    maxFetchBytes: {
      type: 'integer',
      minimum: 1024,
      maximum: 1024 * MIB,
      default: 55 * MIB,
      description:
        'Maximum Fetch response size, even if the client asks for more. A single larger batch is still returned.',
    },
    maxInFlightPerConnection: {
      type: 'integer',
      minimum: 0,
      maximum: 1000,
      default: 0,
      description:
        'Maximum number of requests processed concurrently per connection. 0 means 16, or 256 Produce requests while the store is slow. Further requests wait in the socket.',
    },
    maxOutputBytesPerConnection: {
      type: 'integer',
      minimum: 1024,
      default: MIB,
      description: 'Requests from a client are paused while it has more than this many response bytes unread.',
    },
    maxResponseBytes: {
      type: 'integer',
      minimum: MIB,
      default: 256 * MIB,
      description:
        'Total record bytes waiting to be sent to all clients. Fetches get smaller as this limit is approached.',
    },
    idleTimeoutMs: {
      type: 'integer',
      minimum: 1000,
      default: 600_000,
      description: 'A connection that is idle for this long is closed.',
    },
    groupInitialRebalanceDelayMs: {
      type: 'integer',
      minimum: 0,
      maximum: 60_000,
      default: 500,
      description:
        'How long the first member of an empty group waits for others; the wait repeats while more members join. A longer delay avoids rebalances when many start together, and a shorter one starts a single consumer sooner. Members can still join afterwards.',
    },
    groupMinSessionTimeoutMs: {
      type: 'integer',
      minimum: 1,
      default: 6000,
      description: 'Shortest `session.timeout.ms` that a member may ask for.',
    },
    groupMaxSessionTimeoutMs: {
      type: 'integer',
      minimum: 1,
      maximum: 86_400_000,
      default: 1_800_000,
      description: 'Longest `session.timeout.ms` that a member may ask for.',
    },
    groupConsumerSessionTimeoutMs: {
      type: 'integer',
      minimum: 1000,
      maximum: 86_400_000,
      default: 45_000,
      description: 'A member with `group.protocol=consumer` is removed after this long without a heartbeat.',
    },
    groupConsumerHeartbeatIntervalMs: {
      type: 'integer',
      minimum: 50,
      maximum: 60_000,
      default: 5000,
      description:
        'How often a member with `group.protocol=consumer` sends a heartbeat, and so how soon it notices a change. At most a third of the session timeout is used.',
    },
    groupMaxMembers: {
      type: 'integer',
      minimum: 1,
      maximum: 10_000,
      default: 2000,
      description: 'Maximum number of members in a consumer group. Further members get GROUP_MAX_SIZE_REACHED.',
    },
    offsetMetadataMaxBytes: {
      type: 'integer',
      minimum: 0,
      maximum: 32_767,
      default: 4096,
      description: 'Maximum length of the metadata string that a client may commit with an offset.',
    },
    offsetsRetentionMs: {
      type: 'integer',
      allowNever: true,
      minimum: 1000,
      default: 604_800_000,
      description: 'How long committed offsets are kept after the last member has left their group; never: keep all.',
    },
    transactionMaxTimeoutMs: {
      type: 'integer',
      minimum: 1000,
      maximum: 86_400_000,
      default: 900_000,
      description:
        'Longest `transaction.timeout.ms` that a producer may ask for. An open transaction can block readers of committed records, including MQTT subscribers, for this long.',
    },
    transactionalIdExpiryMs: {
      type: 'integer',
      allowNever: true,
      minimum: 1000,
      default: 604_800_000,
      description: 'A transactional id expires after being unused for this long; never: keep all.',
    },
    checkRecords: {
      type: 'string',
      enum: ['all', 'uncompressed', 'none'],
      default: 'all',
      description:
        'Which batches are decoded before they are stored. A stored batch that cannot be decoded blocks the consumers of its partition. The header and CRC are always checked.',
    },
    replicasInLeaderZone: {
      type: 'boolean',
      default: false,
      description:
        "Metadata lists only replicas in the leader's zone, so that classic consumer groups with `client.rack` read in their own zone. It does not change where records are stored.",
    },
  },
};

/** The schema's defaults, for tests and for callers that open the broker without a config. */
export const DEFAULT_SETTINGS: KafkaSettings & Required<Omit<KafkaSettings, 'advertised' | 'listeners'>> = {
  host: '127.0.0.1',
  port: 9092,
  maxConnections: 10_000,
  maxRequestBytes: 100 * MIB,
  maxFetchBytes: 55 * MIB,
  maxInFlightPerConnection: 0,
  maxOutputBytesPerConnection: MIB,
  maxResponseBytes: 256 * MIB,
  idleTimeoutMs: 600_000,
  groupInitialRebalanceDelayMs: 500,
  groupMinSessionTimeoutMs: 6000,
  groupMaxSessionTimeoutMs: 1_800_000,
  groupConsumerSessionTimeoutMs: 45_000,
  groupConsumerHeartbeatIntervalMs: 5000,
  groupMaxMembers: 2000,
  offsetMetadataMaxBytes: 4096,
  offsetsRetentionMs: 604_800_000,
  transactionMaxTimeoutMs: 900_000,
  transactionalIdExpiryMs: 604_800_000,
  checkRecords: 'all',
  replicasInLeaderZone: false,
};

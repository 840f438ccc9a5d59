import type { ListenerSettings } from '@robustmq/broker-common';
import { listenersSchema } from '@robustmq/broker-common/internal/net';
import type { JsonSchema } from '@robustmq/core';
import { CLIENT_HOST_SCHEMA, INSECURE_SCHEMA } from '@robustmq/core/internal/settings';

export interface AmqpSettings {
  readonly host: string;
  readonly port: number;
  readonly listeners?: readonly ListenerSettings[];
  readonly virtualHosts?: readonly string[];
  readonly maxConnections: number;
  readonly connectTimeoutMs: number;
  readonly heartbeatMs: number;
  readonly consumerTimeoutMs?: number;
  readonly maxChannels: number;
  readonly maxConsumers: number;
  readonly maxFrameBytes: number;
  readonly maxMessageBytes: number;
  readonly maxTransactionBytes: number;
  readonly maxQueueMemoryBytes: number;
  readonly maxUnacknowledgedBytes?: number;
  readonly maxUncommittedBytes?: number;
  readonly maxDelayedBytes?: number;
  readonly keepAcknowledgedMs: number;
}

export const DEFAULT_UNACKNOWLEDGED_BYTES = 1_073_741_824;
export const DEFAULT_DELAYED_BYTES = 67_108_864;

export const settingsSchema: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  properties: {
    host: CLIENT_HOST_SCHEMA,
    port: { type: 'integer', minimum: 0, maximum: 65_535, default: 5672, description: 'TCP port; 0 for any free one.' },
    insecure: INSECURE_SCHEMA,
    listeners: listenersSchema({}),
    virtualHosts: {
      type: 'array',
      items: { type: 'string', minLength: 1, maxLength: 255 },
      description: 'Virtual hosts to create at startup, in addition to /. Removing a name deletes nothing.',
    },
    maxConnections: {
      type: 'integer',
      minimum: 1,
      default: 100_000,
      description: 'Maximum concurrent connections; further ones are closed immediately.',
    },
    connectTimeoutMs: {
      type: 'integer',
      minimum: 1,
      default: 10_000,
      description: 'How long a connection may take to log in and open a virtual host.',
    },
    heartbeatMs: {
      type: 'integer',
      minimum: 0,
      maximum: 65_535_000,
      default: 60_000,
      description:
        'The heartbeat timeout that clients are offered, rounded up to seconds; they may choose another. 0: none.',
    },
    consumerTimeoutMs: {
      type: 'integer',
      minimum: 0,
      default: 0,
      description:
        'An AMQP 0-9-1 channel that leaves a delivery unacknowledged for this long is closed, unless x-consumer-timeout overrides it. 0: never.',
    },
    maxChannels: {
      type: 'integer',
      minimum: 1,
      maximum: 65_535,
      default: 2047,
      description: 'Maximum channels per connection.',
    },
    maxConsumers: {
      type: 'integer',
      minimum: 1,
      default: 10_000,
      description: 'Maximum consumers per connection.',
    },
    maxFrameBytes: {
      type: 'integer',
      minimum: 4096,
      maximum: 16_777_216,
      default: 131_072,
      description:
        'Largest frame. A body is split into frames; the properties and headers of a message must fit in one.',
    },
    maxMessageBytes: {
      type: 'integer',
      minimum: 1,
      maximum: 536_870_912,
      default: 16_777_216,
      description: 'Largest body of a message. A message must also fit in maxMessageBytes of its topic.',
    },
    maxQueueMemoryBytes: {
      type: 'integer',
      minimum: 1,
      default: 268_435_456,
      description:
        'Maximum bytes of messages in all in-memory queues of this node. A queue refuses messages once it holds four times what is still free.',
    },
    keepAcknowledgedMs: {
      type: 'integer',
      minimum: -1,
      default: 600_000,
      description:
        "Minimum time that acknowledged messages stay in a work queue's topic, for readers that it does not wait for; never: keep all.",
    },
    maxTransactionBytes: {
      type: 'integer',
      minimum: 1,
      default: 134_217_728,
      description: 'Maximum bytes of uncommitted transactional messages per connection.',
    },
    maxUncommittedBytes: {
      type: 'integer',
      minimum: 1,
      description:
        'Maximum bytes of uncommitted messages of all connections; four times maxTransactionBytes unless set. A connection may exceed it while the others hold less than half of it.',
    },
    maxUnacknowledgedBytes: {
      type: 'integer',
      minimum: 1_048_576,
      default: DEFAULT_UNACKNOWLEDGED_BYTES,
      description:
        'Memory for delivered, unacknowledged messages of all topic-backed queues. A queue pauses its deliveries at a quarter of this, or at 256 KiB once all of it is used.',
    },
    maxDelayedBytes: {
      type: 'integer',
      minimum: 1,
      default: DEFAULT_DELAYED_BYTES,
      description: 'Maximum bytes of delayed messages for all in-memory queues of this node; further ones are refused.',
    },
  },
};

import type { ListenerSettings } from '@robustmq/broker-common';
import { listenersSchema } from '@robustmq/broker-common/internal/net';
import type { JsonSchema } from '@robustmq/core';
import { CLIENT_HOST_SCHEMA, INSECURE_SCHEMA } from '@robustmq/core/internal/settings';

const DEFAULT_RESPONSE_BYTES = 268_435_456;
export const DEFAULT_KEY_INDEX_BYTES = 50_331_648;

export interface RocketSettings {
  readonly host: string;
  /** The gRPC port. `advertised` and `listeners` also apply to gRPC. */
  readonly port: number;
  readonly advertised?: string;
  readonly listeners?: readonly ListenerSettings[];
  readonly remoting: {
    readonly port: number;
    readonly advertised?: string;
    readonly listeners?: readonly ListenerSettings[];
  };
  /** Secret keys, indexed by access key. */
  readonly secretKeys?: Readonly<Record<string, string>>;
  readonly maxConnections: number;
  readonly maxMessageBytes: number;
  readonly maxResponseBytes?: number;
  readonly keyIndexBytes?: number;
  readonly autoCreateTopics: boolean;
  readonly transactionCheckMs: number;
  readonly maxTransactionChecks: number;
}

const ADVERTISED: JsonSchema = {
  type: 'string',
  format: 'host-port',
  pattern: '^.+:[0-9]{1,5}$',
  description: 'host:port that clients are told to connect to, when they reach this port by another address.',
};

function port(protocol: string, byDefault: number): JsonSchema {
  const description = `TCP port of ${protocol}; 0 for any free one.`;
  return { type: 'integer', minimum: 0, maximum: 65_535, default: byDefault, description };
}

export const settingsSchema: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  properties: {
    host: CLIENT_HOST_SCHEMA,
    port: port('gRPC, for clients of RocketMQ 5', 8081),
    advertised: ADVERTISED,
    insecure: INSECURE_SCHEMA,
    listeners: listenersSchema({ advertised: true }),
    remoting: {
      type: 'object',
      additionalProperties: false,
      default: {},
      description: 'For clients of RocketMQ 4 and mqadmin: name server and broker on one port.',
      properties: {
        port: port('remoting', 9876),
        advertised: ADVERTISED,
        listeners: listenersSchema({ advertised: true }),
      },
    },
    secretKeys: {
      type: 'object',
      secret: true,
      additionalProperties: { type: 'string', minLength: 1, secret: true },
      description: 'The secret key of each user that signs requests, keyed by user name, which is the access key.',
    },
    maxConnections: {
      type: 'integer',
      minimum: 1,
      default: 100_000,
      description: 'Maximum number of connections across both protocols. Further connections are closed immediately.',
    },
    maxResponseBytes: {
      type: 'integer',
      minimum: 1_048_576,
      default: DEFAULT_RESPONSE_BYTES,
      description:
        'Memory for responses that clients of both protocols have not read. Above it, a connection must read its responses before it polls again. A gRPC connection may leave a quarter of this unread.',
    },
    keyIndexBytes: {
      type: 'integer',
      minimum: 1_048_576,
      default: DEFAULT_KEY_INDEX_BYTES,
      description: 'Memory for the index of message keys and ids. With less, lookups read more of it from storage.',
    },
    maxMessageBytes: {
      type: 'integer',
      minimum: 1,
      maximum: 134_217_728,
      default: 4_194_304,
      description: 'Largest body of a message, uncompressed. A message must also fit in maxMessageBytes of its topic.',
    },
    autoCreateTopics: {
      type: 'boolean',
      default: true,
      description: 'Create a topic when a client that may do so first uses it.',
    },
    transactionCheckMs: {
      type: 'integer',
      minimum: 100,
      default: 30_000,
      description: 'Time from a half message to its first transaction check, and between checks.',
    },
    maxTransactionChecks: {
      type: 'integer',
      minimum: 1,
      default: 15,
      description: 'A transaction that is still open after this many checks is rolled back.',
    },
  },
};

export function responseBytesOf(settings: { readonly maxResponseBytes?: number }): number {
  return settings.maxResponseBytes ?? DEFAULT_RESPONSE_BYTES;
}

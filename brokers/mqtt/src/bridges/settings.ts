import type { QoS } from '@robustmq/broker-common/internal/mqtt';
import type { JsonSchema } from '@robustmq/core';
import { CLIENT_TLS_SCHEMA } from '@robustmq/core/internal/settings';

/** One of `brokers.mqtt.bridges`. The names follow mosquitto's. */
export interface BridgeSettings {
  readonly name: string;
  readonly address: string;
  readonly topics: readonly BridgeTopic[];
  readonly mqttOnly?: boolean;
  readonly hold?: boolean;
  readonly protocolVersion: 'mqttv50' | 'mqttv311';
  readonly remoteClientId?: string;
  readonly remoteUsername?: string;
  readonly remotePassword?: string;
  readonly tls?: BridgeTls;
  readonly cleanSession: boolean;
  readonly remoteSessionExpiryMs: number;
  readonly keepAliveMs: number;
  readonly maxRestartDelayMs: number;
  readonly maxInflight?: number;
  readonly dropRefusedAfterMs?: number;
  readonly tryPrivate: boolean;
  readonly loopDetection: boolean;
}

export interface BridgeTopic {
  readonly pattern: string;
  readonly direction: 'in' | 'out' | 'both';
  readonly qos: QoS;
  readonly localPrefix: string;
  readonly remotePrefix: string;
}

export interface BridgeTls {
  readonly authorities?: string;
  readonly certificate?: string;
  readonly key?: string;
  readonly serverName?: string;
}

/** The most messages that a bridge has in flight to the other broker. */
export const MAX_WINDOW = 256;

const PREFIX: JsonSchema = { type: 'string', maxLength: 1024, default: '' };
const TOPIC: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  required: ['pattern'],
  properties: {
    pattern: { type: 'string', maxLength: 1024, description: 'A topic filter without the prefixes: sensors/#.' },
    direction: {
      type: 'string',
      enum: ['out', 'in', 'both'],
      default: 'out',
      description: 'out: to the other broker; in: from it.',
    },
    qos: { type: 'integer', minimum: 0, maximum: 2, default: 1, description: 'The highest QoS used on the link.' },
    localPrefix: { ...PREFIX, description: 'Precedes the pattern on this broker.' },
    remotePrefix: { ...PREFIX, description: 'Precedes the pattern on the other broker.' },
  },
};

const SERVER_NAME: JsonSchema = {
  type: 'string',
  minLength: 1,
  description: "The name in the other broker's certificate, if it is not the host in `address`.",
};

export const bridgesSchema: JsonSchema = {
  type: 'array',
  maxItems: 100,
  description: 'Connections to other MQTT brokers, and the messages to exchange with them.',
  items: {
    type: 'object',
    additionalProperties: false,
    required: ['name', 'address', 'topics'],
    properties: {
      name: {
        type: 'string',
        description: "Identifies the bridge and its stored position: 1 to 64 letters, digits, '.', '_' and '-'.",
      },
      address: {
        type: 'string',
        format: 'host-port',
        pattern: '^.+:[0-9]{1,5}$',
        description: 'host:port of the other broker.',
      },
      topics: {
        type: 'array',
        minItems: 1,
        maxItems: 100,
        description: 'What to exchange; the first rule that matches a message applies.',
        items: TOPIC,
      },
      hold: {
        type: 'boolean',
        description:
          'Keep unsent messages even beyond a retention that you have set. The built-in seven days always wait.',
      },
      mqttOnly: {
        type: 'boolean',
        description:
          'Route nothing to amq.topic, and let no pattern reach a topic by its name. One with a wildcard never does.',
      },
      protocolVersion: {
        type: 'string',
        enum: ['mqttv50', 'mqttv311'],
        default: 'mqttv50',
        description: 'MQTT 5 or 3.1.1. Only MQTT 5 carries properties.',
      },
      remoteClientId: {
        type: 'string',
        minLength: 1,
        maxLength: 1024,
        description: "The client id at the other broker. If unset, it is made of the cluster's id and the name.",
      },
      remoteUsername: { type: 'string', maxLength: 1024, description: 'The user name at the other broker.' },
      remotePassword: { type: 'string', maxLength: 16_000, secret: true, description: 'The password of that user.' },
      tls: { ...CLIENT_TLS_SCHEMA, properties: { ...CLIENT_TLS_SCHEMA.properties, serverName: SERVER_NAME } },
      cleanSession: {
        type: 'boolean',
        default: false,
        description: 'Keep no session at the other broker. Incoming messages are then lost while the link is down.',
      },
      remoteSessionExpiryMs: {
        type: 'integer',
        allowNever: true,
        minimum: 1000,
        default: Number.MAX_SAFE_INTEGER,
        description: 'How long the other broker is asked to keep the session while the link is down (MQTT 5).',
      },
      keepAliveMs: {
        type: 'integer',
        minimum: 1000,
        maximum: 65_535_000,
        default: 60_000,
        description: 'The keep alive interval. A link that is silent for 1.5 intervals is closed and opened again.',
      },
      maxRestartDelayMs: {
        type: 'integer',
        minimum: 100,
        maximum: 3_600_000,
        default: 30_000,
        description: 'The delay between attempts to connect doubles from one second up to this.',
      },
      maxInflight: {
        type: 'integer',
        minimum: 1,
        maximum: MAX_WINDOW,
        description:
          "Maximum unacknowledged outgoing messages. If unset, 20 with MQTT 3.1.1, and the other broker's receive maximum up to 256 with MQTT 5.",
      },
      dropRefusedAfterMs: {
        type: 'integer',
        minimum: 1000,
        description:
          'Make an outgoing message a dead letter if the other broker still refuses it after this long. If unset, it is held until it is accepted.',
      },
      tryPrivate: {
        type: 'boolean',
        default: true,
        description:
          'With MQTT 3.1.1, tell the other broker that this client is a bridge, so that it does not send messages back. Turn it off if the broker refuses that.',
      },
      loopDetection: {
        type: 'boolean',
        default: true,
        description: 'Add the user property robust.bridge to bridged messages, to recognize those that come back.',
      },
    },
  },
};

/** The session expiry interval that a bridge asks for, in seconds. The largest one means never. */
export function sessionExpiryOf({ cleanSession, remoteSessionExpiryMs }: BridgeSettings): number {
  return cleanSession ? 0 : Math.min(Math.ceil(remoteSessionExpiryMs / 1000), 0xffff_ffff);
}

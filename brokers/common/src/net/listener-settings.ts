import type { JsonSchema } from '@robustmq/core';
import { TLS_SCHEMA, type TlsValues } from '@robustmq/core/internal/settings';

/** One of `brokers.NAME.listeners`. */
export interface ListenerSettings {
  readonly host: string;
  readonly port: number;
  readonly advertised?: string;
  readonly tls?: TlsValues;
  readonly webSocket?: boolean;
  readonly allowedOrigins?: readonly string[];
  readonly quic?: boolean;
  readonly proxyProtocol?: boolean;
  readonly reusePort?: boolean;
  readonly maxConnections?: number;
  readonly maxConnectionsPerSecond?: number;
  readonly insecure?: boolean;
}

const PORT: JsonSchema = {
  type: 'integer',
  minimum: 0,
  maximum: 65_535,
  description: 'TCP port, or UDP port with `quic`; 0 for any free one.',
};

const COMMON: Readonly<Record<string, JsonSchema>> = {
  host: {
    type: 'string',
    format: 'bind-host',
    default: '127.0.0.1',
    description: 'Address to listen on; 0.0.0.0 for all.',
  },
  port: PORT,
  tls: TLS_SCHEMA,
  proxyProtocol: {
    type: 'boolean',
    default: false,
    description:
      'Expect a PROXY protocol header, version 1 or 2, with the client address at the start of each connection. Use only on listeners that only the load balancer can reach.',
  },
  maxConnections: {
    type: 'integer',
    minimum: 1,
    description:
      'Maximum open connections on this listener; further ones are closed immediately. With `quic` the default is 1,000.',
  },
  maxConnectionsPerSecond: {
    type: 'integer',
    minimum: 1,
    description: 'Maximum new connections per second; further ones are closed immediately.',
  },
  insecure: {
    type: 'boolean',
    default: false,
    description: 'Allow clients without a login on a `host` that other machines can reach.',
  },
};

const ADVERTISED: JsonSchema = {
  type: 'string',
  format: 'host-port',
  pattern: '^.+:[0-9]{1,5}$',
  description: 'host:port that clients are told to connect to, when they reach this listener by another address.',
};

const REUSE_PORT: JsonSchema = {
  type: 'boolean',
  description:
    'Share the port with other nodes of the same cluster on this machine; the kernel spreads new connections over them. Not on macOS or Windows.',
};

/** The schema accepts the setting, so that `checkListeners` can explain why it is refused. */
const NO_REUSE_PORT: JsonSchema = {
  type: 'boolean',
  description: 'Must not be true: clients of this protocol have to reach one particular node.',
};

const WEB_SOCKET: JsonSchema = {
  type: 'boolean',
  default: false,
  description: 'Clients connect over WebSocket, as browsers do; with `tls` it is wss://.',
};

const ALLOWED_ORIGINS: JsonSchema = {
  type: 'array',
  maxItems: 1000,
  items: { type: 'string', pattern: '^[A-Za-z][A-Za-z0-9+.-]*://[^/*\\s]+/?$' },
  description:
    'With `webSocket`: the web pages that may connect, such as https://app.example.com. By default, a page of another site needs a password or a token.',
};

const QUIC: JsonSchema = {
  type: 'boolean',
  description:
    'Experimental. Clients connect over QUIC, on a UDP port. Needs `tls` and the package @currentspace/http3.',
};

/** As with `NO_REUSE_PORT`, `checkListeners` explains the refusal. */
const NO_QUIC: JsonSchema = { type: 'boolean', description: 'Must not be true: only MQTT is served over QUIC.' };

/**
 * The schema of `listeners`. Protocols differ in whether they advertise an address, and whether they support WebSocket
 * and QUIC.
 */
export function listenersSchema(with_: {
  readonly advertised?: true;
  readonly webSocket?: true;
  readonly quic?: true;
}): JsonSchema {
  return {
    type: 'array',
    minItems: 1,
    description: 'Where clients connect, in place of `host` and `port`.',
    items: {
      type: 'object',
      additionalProperties: false,
      required: ['port'],
      properties: {
        ...COMMON,
        reusePort: with_.advertised ? NO_REUSE_PORT : REUSE_PORT,
        ...(with_.advertised && { advertised: ADVERTISED }),
        ...(with_.webSocket && { webSocket: WEB_SOCKET, allowedOrigins: ALLOWED_ORIGINS }),
        quic: with_.quic ? QUIC : NO_QUIC,
      },
    },
  };
}

import type { JsonSchema } from '@robustmq/core';
import { CLIENT_HOST_SCHEMA, INSECURE_SCHEMA } from '@robustmq/core/internal/settings';
import { type ListenerSettings, listenersSchema } from '../net/listener-settings.ts';

export interface ProtocolSettings {
  readonly host: string;
  readonly port: number;
  readonly listeners?: readonly ListenerSettings[];
  readonly maxConnections: number;
  readonly maxFrameBytes: number;
  readonly maxSubscriptions: number;
  readonly connectTimeoutMs: number;
}

/** The `configSchema` for {@link ProtocolSettings}, with the default port and the broker's own settings. */
export function protocolSchema(port: number, own: Readonly<Record<string, JsonSchema>> = {}): JsonSchema {
  return {
    type: 'object',
    additionalProperties: false,
    properties: {
      host: CLIENT_HOST_SCHEMA,
      port: {
        type: 'integer',
        minimum: 0,
        maximum: 65_535,
        default: port,
        description: 'TCP port; 0 for any free one.',
      },
      insecure: INSECURE_SCHEMA,
      listeners: listenersSchema({ webSocket: true }),
      maxConnections: limit(10_000, 'Maximum concurrent connections; further ones are closed immediately.'),
      maxFrameBytes: limit(1_048_576, 'Maximum size of a frame from a client.'),
      maxSubscriptions: limit(100, 'Maximum subscriptions per connection.'),
      connectTimeoutMs: limit(10_000, 'How long a connection may take to log in.'),
      ...own,
    },
  };
}

function limit(byDefault: number, description: string): JsonSchema {
  return { type: 'integer', minimum: 1, default: byDefault, description };
}

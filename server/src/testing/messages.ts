/** The messages between a test process and its broker's process. The broker answers requests in order. */
import type { TopicOverrides } from '@robustmq/core';
import type { RecordJson } from '../features/records/record-to-json.ts';

export const HOST = '127.0.0.1';

export type Topics = Readonly<Record<string, TopicOverrides>>;
export type Settings = Readonly<Record<string, unknown>>;

export interface Addresses {
  /** Each protocol's address is that of its first listener. */
  readonly kafka: { readonly brokers: string[] };
  readonly mqtt: { readonly url: string };
  readonly amqp: { readonly url: string };
  /** The Admin API and the dashboard have the same URL. */
  readonly schemaRegistry: { readonly url: string };
  /** All listeners, including those of plug-ins. */
  readonly listeners: readonly { readonly protocol: string; readonly host: string; readonly port: number }[];
}

export type Request =
  | { readonly type: 'start'; readonly topics: Topics; readonly settings: Settings }
  | { readonly type: 'records'; readonly name: string; readonly vhost: string | undefined }
  | { readonly type: 'restart' | 'down' | 'up' | 'reset' };

export interface Results {
  readonly start: Addresses;
  readonly records: RecordJson[];
  readonly restart: undefined;
  readonly down: undefined;
  readonly up: undefined;
  readonly reset: undefined;
}

export type Reply =
  | { readonly type: 'directory'; readonly path: string }
  | { readonly type: 'result'; readonly value: unknown }
  | { readonly type: 'error'; readonly message: string; readonly code?: string };

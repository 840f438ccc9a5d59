/** The messages between a test process and its broker's process. The broker answers requests in order. */
import type { TopicOverrides } from '@robustmq/core';
import type { RecordJson } from '../features/records/record-to-json.ts';

export const HOST = '127.0.0.1';

export type Ports = Readonly<Record<'kafka' | 'mqtt' | 'amqp' | 'admin', number>>;

export type Request =
  | { readonly type: 'start'; readonly topics: Readonly<Record<string, TopicOverrides>> }
  | { readonly type: 'records'; readonly topic: string }
  | { readonly type: 'restart' };

export interface Results {
  readonly start: Ports;
  readonly records: RecordJson[];
  readonly restart: undefined;
}

export type Reply =
  | { readonly type: 'directory'; readonly path: string }
  | { readonly type: 'result'; readonly value: unknown }
  | { readonly type: 'error'; readonly message: string; readonly code?: string };

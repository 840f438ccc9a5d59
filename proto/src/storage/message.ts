/** Validates the fields of shard requests and responses. */

import { StorageError } from '@robustmq/core';
import { decodeNodeMessage, type NodeMessage } from '@robustmq/core/internal/runtime';

export type Json = Readonly<Record<string, unknown>>;

/** @throws INVALID_ARGUMENT */
export function decodeMessage(bytes: Uint8Array): NodeMessage<Json> {
  const message = decodeNodeMessage<Json>(bytes);
  if (typeof message.json === 'object' && message.json !== null) return message;
  throw new StorageError('INVALID_ARGUMENT', 'a message from another node cannot be read: it has no fields');
}

/** @throws INVALID_ARGUMENT */
export function numberIn(json: Json, name: string): number {
  const value = json[name];
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value;
  throw new StorageError('INVALID_ARGUMENT', `another node has sent ${JSON.stringify(value)} as ${name}`);
}

/** @throws INVALID_ARGUMENT */
export function textIn(json: Json, name: string): string {
  const value = json[name];
  if (typeof value === 'string') return value;
  throw new StorageError('INVALID_ARGUMENT', `another node has sent ${JSON.stringify(value)} as ${name}`);
}

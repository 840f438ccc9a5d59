import { unpooledCopy } from '@robustmq/core/internal/runtime';
import type { Message } from '../model/message.ts';
import { copyOf } from './record.ts';

/** Caches copies, so that all queues of a fanout share one copy of a message. */
const copies = new WeakMap<Message, Message>();

/** Copies a message whose views could pin much more than its size: a socket's read buffer or Node's buffer pool. */
export function detached(message: Message): Message {
  const { body, properties, sections } = message;
  const hasViews = sections !== undefined || (properties.headers?.size ?? 0) > 0;
  const pinnedBytes = Math.max(body.buffer.byteLength, hasViews ? Buffer.poolSize : 0);
  if (pinnedBytes <= 2 * body.length) return message;
  const known = copies.get(message);
  if (known !== undefined) return known;
  const copy = hasViews ? copyOf(message) : { ...message, body: unpooledCopy(body) };
  if (message.exchange !== '') copies.set(message, copy);
  return copy;
}

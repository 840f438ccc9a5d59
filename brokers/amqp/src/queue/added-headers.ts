import { unpooledCopy } from '@robustmq/core/internal/runtime';
import { type FieldTable, tableSizeInMemory } from '../model/message.ts';
import { decodeTable, encodeTable } from '../v091/codec/field-table.ts';
import type { Backing } from './backing.ts';
import type { Item } from './ready-list.ts';

/** Keeps a message's headers within one 0-9-1 frame, however often consumers add to them. */
const MAX_HEADERS_WEIGHT = 65_536;

/**
 * Sets a consumer's headers on a delivered message. A queue in a topic stores them with its progress.
 * @returns the reason if there is no room for them
 */
export function addHeaders(item: Item, added: FieldTable, backing: Backing): string | undefined {
  const { properties } = item.message;
  const headers = new Map([...(properties.headers ?? []), ...added]);
  const weight = tableSizeInMemory(headers);
  const growth = weight - tableSizeInMemory(properties.headers);
  if (weight > MAX_HEADERS_WEIGHT) return "the message's headers would exceed 64 KiB";
  if (!backing.resize(item, growth)) return 'the queue has no memory left for them';
  item.isModified = true;
  item.hasUnreportedHeaders = true;
  item.weight += growth;
  // the values are views, which would pin larger buffers
  const copy = decodeTable(unpooledCopy(encodeTable(headers)));
  item.message = { ...item.message, properties: { ...properties, headers: copy } };
  return undefined;
}

/** Returns all headers of the message as the progress log stores them, if they have changed since the last call. */
export function takeChangedHeaders(item: Item): string | undefined {
  const { headers } = item.message.properties;
  if (item.hasUnreportedHeaders !== true || headers === undefined) return undefined;
  item.hasUnreportedHeaders = false;
  return Buffer.from(encodeTable(headers)).toString('base64');
}

/** Replaces the headers of a message that was just read with those from {@link takeChangedHeaders}. */
export function restoreHeaders(item: Item, stored: string): void {
  const { properties } = item.message;
  const headers = decodeTable(unpooledCopy(Buffer.from(stored, 'base64')));
  item.isModified = true;
  item.weight += tableSizeInMemory(headers) - tableSizeInMemory(properties.headers);
  item.message = { ...item.message, properties: { ...properties, headers } };
}

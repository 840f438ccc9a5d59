/** Lists waiting messages for operators. The shards' owners supply the offsets, and any node reads the messages. */

import {
  type Clock,
  isStorageError,
  type RecordToWrite,
  type Shard,
  type StorageAdapter,
  StorageError,
  type Topic,
} from '@robustmq/core';
import { isFromBeforeDeletion } from '../log/kept-shards.ts';
import type { DelayedHost } from './delayed-host.ts';
import type { PageQuery } from './delayed-machine.ts';
import type { Address } from './delayed-records.ts';
import { messagesAt, type ReadMessage } from './read-messages.ts';

/** Records larger than this are listed without their contents. */
const MAX_LISTED_RECORD_BYTES = 16 * 1024;
const READ_TIMEOUT_MS = 10_000;
const COUNTED_PER_PAGE = 1000;

export interface ListQuery {
  readonly limit: number;
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
  readonly onlyRepeating?: boolean;
}

export interface WaitingMessage extends Omit<Address, 'topicId' | 'author' | 'mqttName' | 'isMapped'> {
  readonly id: string;
  /** The user whose permissions apply at delivery. */
  readonly user?: string;
  /** The message is due, but its user may no longer write to the topic. */
  readonly held?: true;
  /** The time of the next delivery attempt. */
  readonly dueAt: number;
  /** Size of the value. */
  readonly bytes: number;
  /** Absent for a large record. */
  readonly record?: Omit<RecordToWrite, 'timestamp'>;
}

export interface WaitingPage {
  readonly messages: readonly WaitingMessage[];
  /** Cursor for the next page, if there may be more. */
  readonly next?: string;
}

interface ListingDeps {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
}

export function idOf(shard: number, offset: number): string {
  return `${shard}-${offset}`;
}

/** The `after` of a page that begins behind this message. */
export function delayedCursorOf({ dueAt, id }: Pick<WaitingMessage, 'dueAt' | 'id'>): string {
  return `${dueAt}-${id}`;
}

export async function listMessages(
  host: DelayedHost,
  query: ListQuery,
  { storage, clock }: ListingDeps,
): Promise<WaitingPage> {
  const { limit, onlyRepeating = false } = query;
  const page = {
    limit: limit + 1,
    onlyRepeating,
    after: query.after === undefined ? undefined : parseCursor(query.after),
  };
  const shards = storage.shards(host.topic);
  const ofShards = await Promise.all(
    shards.map(async ({ index }) => (await host.list(index, page)).map((due) => ({ ...due, shard: index }))),
  );
  const all = ofShards.flat().sort((a, b) => a.dueAt - b.dueAt || a.shard - b.shard || a.offset - b.offset);
  const first = all.slice(0, limit);
  const read = new Map<string, WaitingMessage>();
  for (const shard of shards) {
    const offsets = first.filter((one) => one.shard === shard.index).map(({ offset }) => offset);
    for await (const message of messagesAt(shard, offsets, { clock, timeoutMs: READ_TIMEOUT_MS }))
      if (!isOfEarlierTopic(storage, message))
        read.set(idOf(shard.index, message.offset), toWaitingMessage(shard.index, message));
  }
  const messages = first.flatMap(({ shard, offset, dueAt, held }) => {
    const message = read.get(idOf(shard, offset));
    return message === undefined ? [] : [{ ...message, dueAt, ...(held && { held }) }];
  });
  const last = all.length > limit ? first.at(-1) : undefined;
  return { messages, ...(last && { next: delayedCursorOf({ dueAt: last.dueAt, id: idOf(last.shard, last.offset) }) }) };
}

/** Only a message's record says where it goes, so this reads every waiting message. */
export async function countMessages(
  host: DelayedHost,
  topic: Topic,
  { storage, clock }: ListingDeps,
  signal: AbortSignal,
): Promise<number> {
  const isForTopic = ({ topic: name, topicId }: Address): boolean =>
    topicId === undefined ? name === topic.name : topicId === topic.id;
  const countIn = async (shard: Shard): Promise<number> => {
    // a message that is postponed meanwhile is listed again
    const found = new Set<number>();
    for (let after: PageQuery['after']; ;) {
      signal.throwIfAborted();
      const page = await host.list(shard.index, { limit: COUNTED_PER_PAGE, onlyRepeating: false, after });
      const offsets = page.map(({ offset }) => offset);
      for await (const { offset, address } of messagesAt(shard, offsets, { clock, signal, timeoutMs: READ_TIMEOUT_MS }))
        if (isForTopic(address)) found.add(offset);
      const last = page[COUNTED_PER_PAGE - 1];
      if (last === undefined) return found.size;
      after = { dueAt: last.dueAt, shard: shard.index, offset: last.offset };
    }
  };
  const counts = await Promise.all(storage.shards(host.topic).map(countIn));
  return counts.reduce((sum, count) => sum + count, 0);
}

/** The message with this id in the log, whether or not it is still waiting. */
export async function findMessage(
  host: DelayedHost,
  id: string,
  { storage, clock }: ListingDeps,
): Promise<{ message: WaitingMessage; shard: number; offset: number; key: string } | undefined> {
  const [shard = -1, offset = 0] = /^\d{1,2}-\d{1,15}$/.test(id) ? id.split('-').map(Number) : [];
  if (shard < 0 || shard >= host.topic.shards) return undefined;
  try {
    const options = { clock, timeoutMs: READ_TIMEOUT_MS };
    for await (const found of messagesAt(storage.shard(host.topic, shard), [offset], options))
      if (!isOfEarlierTopic(storage, found))
        return { message: toWaitingMessage(shard, found), shard, offset, key: found.key };
  } catch (error) {
    if (!isStorageError(error, 'OFFSET_BEYOND_END')) throw error;
  }
  return undefined;
}

/** Whoever has the name now must not see the messages of a deleted topic. */
function isOfEarlierTopic(storage: StorageAdapter, { address, storedAt }: ReadMessage): boolean {
  const topic = storage.topic(address.topic);
  return topic !== undefined && (topic.id !== (address.topicId ?? topic.id) || isFromBeforeDeletion(topic, storedAt));
}

function toWaitingMessage(shard: number, { offset, dueAt, address, record, bytes }: ReadMessage): WaitingMessage {
  const { topicId: _, mqttName: __, isMapped: ___, author, ...rest } = address;
  const id = idOf(shard, offset);
  return {
    id,
    dueAt,
    ...rest,
    ...(author && { user: author.name }),
    bytes: record.value?.length ?? 0,
    ...(bytes <= MAX_LISTED_RECORD_BYTES && { record }),
  };
}

function parseCursor(text: string): PageQuery['after'] {
  if (!/^\d{1,15}-\d{1,2}-\d{1,15}$/.test(text))
    throw new StorageError('INVALID_ARGUMENT', '`after` is not a valid cursor', {
      hint: 'Pass the `next` of the previous page',
    });
  const [dueAt = 0, shard = 0, offset = 0] = text.split('-').map(Number);
  return { dueAt, shard, offset };
}

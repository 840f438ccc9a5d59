/**
 * Consumer requests: pulling messages, querying queue bounds and group offsets, and sending messages back for
 * redelivery.
 */

import { clamp } from '../model/dependencies.ts';
import type { Caller, Filter, PullResult, Queue, StoredMessage } from '../model/port.ts';
import { ignoreRefusals, RemotingRefusal, Request, Status } from './codes.ts';
import type { Command, Fields } from './frame.ts';
import { RETRY_PREFIX } from './names.ts';
import { filterOf, metadataOf } from './registrations.ts';
import {
  type Client,
  EMPTY_SUCCESS,
  type Handlers,
  integer,
  locator,
  optionalInteger,
  queueIn,
  type Response,
  text,
} from './request.ts';
import { encodeStored } from './stored.ts';

const FLAG_COMMIT_OFFSET = 1;
const FLAG_SUSPEND = 2;
const FLAG_SUBSCRIPTION = 4;
/** The limit for a long poll. Clients ask for 15 to 20 s. */
const MAX_WAIT_MS = 60_000;
/** The Java client accepts frames of up to 16 MiB. */
const MAX_PULL_BYTES = 1_048_576;
const MAX_PULL_MESSAGES = 1024;
/**
 * RocketMQ starts a new group at offset 0, whatever its consumers request, if the queue's first message is likely to be
 * in memory. Here that applies to queues of up to this many messages, of which none is older than a day.
 */
const YOUNG_QUEUE_MESSAGES = 1_000_000;
const YOUNG_QUEUE_MS = 86_400_000;

const STATUS = {
  found: Status.SUCCESS,
  none: Status.PULL_NOT_FOUND,
  skipped: Status.PULL_RETRY_IMMEDIATELY,
  moved: Status.PULL_OFFSET_MOVED,
} as const;

export const pullHandlers: Handlers = {
  [Request.PULL_MESSAGE]: pull,
  [Request.LITE_PULL_MESSAGE]: pull,

  [Request.UPDATE_CONSUMER_OFFSET]: async ({ fields }, caller, { commits }) => {
    await commits.commit(caller, text(fields, 'consumerGroup'), queueIn(fields), integer(fields, 'commitOffset'));
    return EMPTY_SUCCESS;
  },

  [Request.QUERY_CONSUMER_OFFSET]: async ({ fields }, caller, client) => {
    const { model, commits, registrations } = client;
    const [group, queue] = [text(fields, 'consumerGroup'), queueIn(fields)];
    // a consumer rebalances as soon as it has joined, while its heartbeat is still creating the retry topic
    if (queue.topic === RETRY_PREFIX + group) await registrations.ensureRetryTopic(caller, group);
    await commits.settled();
    const offsets = await model.offsets(caller, group, queue.topic, queue.queue);
    const committed = offsets.find((each) => each.queue === queue.queue);
    if (committed !== undefined) return offset(committed.offset);
    if (fields.setZeroIfNotFound !== 'false') {
      const bounds = await model.bounds(caller, queue).catch(ignoreRefusals('TOPIC_NOT_FOUND', 'QUEUE_NOT_FOUND'));
      const isSmall = bounds?.min === 0 && bounds.max > 0 && bounds.count <= YOUNG_QUEUE_MESSAGES;
      if (isSmall && (await isNewTo(client, caller, group, queue))) return offset(0);
      if (bounds?.restoredStart !== undefined && !registrations.startsAtTime(group))
        return offset(bounds.restoredStart);
    }
    return { status: Status.QUERY_NOT_FOUND, remark: 'the group has no offset in this queue' };
  },

  [Request.GET_MIN_OFFSET]: async ({ fields }, caller, { model }) =>
    offset((await model.bounds(caller, queueIn(fields))).min),

  [Request.GET_MAX_OFFSET]: async ({ fields }, caller, { model }) =>
    offset((await model.bounds(caller, queueIn(fields))).max),

  [Request.SEARCH_OFFSET_BY_TIMESTAMP]: async ({ fields }, caller, { model }) => {
    const queue = queueIn(fields);
    const time = integer(fields, 'timestamp');
    if (fields.boundaryType?.toUpperCase() !== 'UPPER') return offset(await model.offsetAt(caller, queue, time));
    const behind = await model.offsetAt(caller, queue, Math.min(time + 1, Number.MAX_SAFE_INTEGER));
    return offset(Math.max(behind - 1, (await model.bounds(caller, queue)).min));
  },

  [Request.GET_EARLIEST_MSG_STORETIME]: async ({ fields }, caller, client) => {
    const queue = queueIn(fields);
    const { min } = await client.model.bounds(caller, queue);
    return { fields: { timestamp: String((await firstMessageFrom(client, caller, queue, min))?.storedAt ?? -1) } };
  },

  [Request.VIEW_MESSAGE_BY_ID]: async ({ fields, language }, caller, { model, storeHost }) => {
    const message = await model.find(caller, text(fields, 'topic'), locator(fields, 'offset'));
    return { body: encodeStored([message], { storeHost, language }) };
  },

  [Request.QUERY_MESSAGE]: async ({ fields, language }, caller, { ctx, model, storeHost }) => {
    const messages = await model.lookUp(caller, {
      topic: text(fields, 'topic'),
      by: fields._UNIQUE_KEY_QUERY === 'true' ? 'id' : 'key',
      value: text(fields, 'key'),
      from: integer(fields, 'beginTimestamp', 0),
      to: integer(fields, 'endTimestamp', Number.MAX_SAFE_INTEGER),
      max: integer(fields, 'maxNum'),
    });
    if (messages.length === 0) return { status: Status.QUERY_NOT_FOUND, remark: 'no message has this key or id' };
    const index = { indexLastUpdateTimestamp: String(Math.floor(ctx.clock.wall())), indexLastUpdatePhyoffset: '0' };
    return { fields: index, body: encodeStored(messages, { storeHost, language }) };
  },

  [Request.CONSUMER_SEND_MSG_BACK]: async ({ fields }, caller, { model }) => {
    const maxRetries = integer(fields, 'maxReconsumeTimes', -1);
    await model.sendBack(caller, {
      group: text(fields, 'group'),
      topic: text(fields, 'originTopic'),
      locator: locator(fields, 'offset'),
      delayLevel: integer(fields, 'delayLevel', 0),
      maxRetries: maxRetries < 0 ? undefined : maxRetries,
    });
    return EMPTY_SUCCESS;
  },
};

/** Whether the queue is young, or was added for a group that already existed and must not miss its messages. */
async function isNewTo({ ctx, model }: Client, caller: Caller, group: string, queue: Queue): Promise<boolean> {
  return (
    queue.topic === RETRY_PREFIX + group ||
    (await model.offsetAt(caller, queue, ctx.clock.wall() - YOUNG_QUEUE_MS)) === 0 ||
    (await model.offsets(caller, group, queue.topic)).length > 0
  );
}

async function pull({ fields, language }: Command, caller: Caller, client: Client): Promise<Response> {
  const group = text(fields, 'consumerGroup');
  const queue = queueIn(fields);
  const from = integer(fields, 'queueOffset');
  const sysFlag = integer(fields, 'sysFlag', 0);
  const commit = integer(fields, 'commitOffset', -1);
  if (sysFlag & FLAG_COMMIT_OFFSET && commit >= 0) client.commits.commitWithPull(caller, group, queue, commit);
  const filter =
    sysFlag & FLAG_SUBSCRIPTION
      ? filterOf(fields.expressionType, fields.subscription)
      : await subscribedFilter(fields, caller, client);
  let leave: (() => void) | undefined;
  const pulling = client.model.pull(caller, {
    topic: queue.topic,
    queue: queue.queue,
    group,
    offset: from,
    filter,
    max: clamp(integer(fields, 'maxMsgNums'), 1, MAX_PULL_MESSAGES),
    maxBytes: clamp(optionalInteger(fields, 'maxMsgBytes') || MAX_PULL_BYTES, 1, MAX_PULL_BYTES),
    maxWaitMs: sysFlag & FLAG_SUSPEND ? clamp(integer(fields, 'suspendTimeoutMillis', 0), 0, MAX_WAIT_MS) : 0,
    signal: client.signal,
    async beforeRead(instance) {
      leave = await client.turns.enter(instance);
    },
  });
  const pulled = await pulling.finally(() => leave?.());
  if (pulled.status !== 'found') return { status: STATUS[pulled.status], fields: position(pulled, pulled.next) };
  // many long polls may end together, so do not queue more output for a client that is not reading
  if (client.isBehind || (leave === undefined && client.turns.isFull))
    return { status: Status.PULL_RETRY_IMMEDIATELY, fields: position(pulled, from) };
  const body = encodeStored(pulled.messages, { storeHost: client.storeHost, language });
  return { remark: 'FOUND', fields: position(pulled, pulled.next), body };
}

/** Returns the filter from the consumer's heartbeat to this or another node. */
async function subscribedFilter(fields: Fields, caller: Caller, client: Client): Promise<Filter | undefined> {
  const group = text(fields, 'consumerGroup');
  const version = Number(fields.subVersion ?? 0);
  const own = client.registrations.subscription(group, text(fields, 'topic'));
  if (own !== undefined && !(own.subVersion < version)) return filterOf(own.expressionType, own.subString);
  // clients repeat the tag filtering themselves, so serve the pull unfiltered instead of waiting for the next heartbeat
  if (fields.expressionType !== 'SQL92') return undefined;
  const [newest] = (await client.model.members(caller, group))
    .flatMap((member) => metadataOf(member).subscriptions)
    .filter(({ topic }) => topic === fields.topic)
    .sort((a, b) => b.subVersion - a.subVersion);
  if (newest === undefined)
    throw new RemotingRefusal(
      Status.SUBSCRIPTION_NOT_EXIST,
      'the consumer has not registered this subscription in a heartbeat',
    );
  if (newest.subVersion < version)
    throw new RemotingRefusal(Status.SUBSCRIPTION_NOT_LATEST, 'the subscription has changed');
  return filterOf(newest.expressionType, newest.subString);
}

function position({ min, max }: PullResult, next: number): Fields {
  return { suggestWhichBrokerId: '0', nextBeginOffset: String(next), minOffset: String(min), maxOffset: String(max) };
}

function offset(value: number): Response {
  return { fields: { offset: String(value) } };
}

/**
 * The store time of the last message before `end`, or 0 if there is none or the caller may not read it. A transaction
 * marker may sit between that message and `end`.
 */
export async function storedBefore(client: Client, caller: Caller, queue: Queue, end: number): Promise<number> {
  for (const at of [end - 1, end - 2]) {
    const message = at < 0 ? undefined : await firstMessageFrom(client, caller, queue, at);
    if (message !== undefined && message.offset < end) return message.storedAt;
  }
  return 0;
}

async function firstMessageFrom(
  { model }: Client,
  caller: Caller,
  queue: Queue,
  at: number,
): Promise<StoredMessage | undefined> {
  const request = { ...queue, group: 'TOOLS_CONSUMER', offset: at, max: 1, maxWaitMs: 0 };
  return (await model.pull(caller, request).catch(ignoreRefusals('FORBIDDEN')))?.messages[0];
}

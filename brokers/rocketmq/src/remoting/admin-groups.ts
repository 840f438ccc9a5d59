/** Handlers for the group commands of `mqadmin`. */
import { errorMessage } from '@robustmq/core/internal/runtime';
import type { Caller, GroupChanges, Model, Queue } from '../model/port.ts';
import { queuesIn } from './admin-topics.ts';
import { ignoreRefusals, malformed, Request, Status } from './codes.ts';
import type { Command } from './frame.ts';
import { RETRY_PREFIX } from './names.ts';
import { storedBefore } from './pull.ts';
import { type ConsumerMetadata, metadataOf } from './registrations.ts';
import {
  type Client,
  EMPTY_SUCCESS,
  type Handlers,
  integer,
  json,
  jsonIn,
  offsetTable,
  type Response,
  text,
} from './request.ts';
import { retryPolicyIn, wireRetryPolicy } from './retry-policy.ts';

/** How much of each backlog is read to count it exactly, and for how long in all. Tools time out after seconds. */
const COUNT_BYTES = 1_048_576;
const COUNT_MS = 1000;

export const groupAdmin: Handlers = {
  [Request.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]: updateGroup,

  [Request.DELETE_SUBSCRIPTIONGROUP]: async ({ fields }, caller, { model }) => {
    // version 4 calls the field removeOffset
    await model.deleteGroup(caller, text(fields, 'groupName'), (fields.cleanOffset ?? fields.removeOffset) === 'false');
    return EMPTY_SUCCESS;
  },

  [Request.GET_SUBSCRIPTIONGROUP_CONFIG]: async ({ fields }, caller, { model }) => {
    const group = text(fields, 'group');
    return json(await configOf(model, caller, group));
  },

  [Request.GET_ALL_SUBSCRIPTIONGROUP_CONFIG]: async (_request, caller, { model }) => {
    const groups: [string, object][] = [];
    for (const group of await model.groups(caller)) groups.push([group, await configOf(model, caller, group)]);
    return json({ subscriptionGroupTable: Object.fromEntries(groups) });
  },

  [Request.GET_CONSUMER_CONNECTION_LIST]: async ({ fields }, caller, { model }) => {
    const members = await consumersOf(model, caller, text(fields, 'consumerGroup'));
    const [first] = members;
    if (first === undefined) return { status: Status.CONSUMER_NOT_ONLINE, remark: 'the group has no consumer' };
    const { consumeType, messageModel, consumeFromWhere } = first;
    const subscriptions = members.flatMap((member) => member.subscriptions);
    return json({
      consumeType,
      messageModel,
      consumeFromWhere,
      connectionSet: members.map(({ connection }) => connection),
      subscriptionTable: Object.fromEntries(subscriptions.map((each) => [each.topic, each])),
    });
  },

  [Request.GET_PRODUCER_CONNECTION_LIST]: async ({ fields }, caller, { model, cluster }) => {
    const group = text(fields, 'producerGroup');
    // checks the permission to describe a group of that name
    await model.group(caller, group);
    const connectionSet = await cluster.producers({ group });
    if (connectionSet.length === 0) return { status: Status.SYSTEM_ERROR, remark: 'the group has no producer' };
    return json({ connectionSet });
  },

  [Request.QUERY_TOPICS_BY_CONSUMER]: async ({ fields }, caller, { model }) =>
    json({ topicList: await topicsOf(model, caller, text(fields, 'group')) }),

  [Request.QUERY_TOPIC_CONSUME_BY_WHO]: async ({ fields }, caller, { model }) => {
    const topic = text(fields, 'topic');
    const groupList: string[] = [];
    for (const group of await model.groups(caller, topic))
      if ((await topicsOf(model, caller, group)).includes(topic)) groupList.push(group);
    return json({ groupList });
  },

  [Request.GET_CONSUME_STATS]: consumeStats,
  [Request.INVOKE_BROKER_TO_RESET_OFFSET]: resetOffsets,
};

/** Scripts written for Apache RocketMQ must keep working, so a setting that cannot be applied only causes a warning. */
async function updateGroup(request: Command, caller: Caller, client: Client): Promise<Response> {
  const { model } = client;
  const body = jsonIn(request);
  const { consumeEnable, consumeMessageOrderly, retryMaxTimes, groupRetryPolicy, retryQueueNums } = body;
  if (consumeEnable === false) throw malformed('consumeEnable must be true: use access rules to stop a group');
  const group = text(body, 'groupName');
  const ignored = new Map<string, string>();
  let retryPolicy: GroupChanges['retryPolicy'];
  try {
    if (groupRetryPolicy !== undefined) retryPolicy = retryPolicyIn(groupRetryPolicy);
  } catch (error) {
    ignored.set('groupRetryPolicy', errorMessage(error));
  }
  await model.setGroup(caller, group, {
    ...(typeof consumeMessageOrderly === 'boolean' && { fifo: consumeMessageOrderly }),
    ...(typeof retryMaxTimes === 'number' && { maxRetries: retryMaxTimes }),
    ...(retryPolicy !== undefined && { retryPolicy }),
  });
  if (typeof retryQueueNums === 'number' && retryQueueNums !== (await retryQueuesOf(model, caller, group)))
    await model
      .setTopic(caller, RETRY_PREFIX + group, retryQueueNums)
      .catch((error: unknown) => ignored.set('retryQueueNums', errorMessage(error)));
  // mqadmin disables broadcasting unless told otherwise, so applying that would stop consumers that work today
  for (const setting of ['consumeBroadcastEnable', 'notifyConsumerIdsChangedEnable'])
    if (body[setting] === false) ignored.set(setting, 'it is always true');
  for (const [setting, why] of ignored) client.ignored(group, setting, why);
  return EMPTY_SUCCESS;
}

async function retryQueuesOf(model: Model, caller: Caller, group: string): Promise<number> {
  const unknown = ignoreRefusals('TOPIC_NOT_FOUND', 'TOPIC_INVALID', 'FORBIDDEN');
  return (await model.route(caller, RETRY_PREFIX + group).catch(unknown))?.queues ?? 1;
}

async function configOf(model: Model, caller: Caller, groupName: string): Promise<object> {
  const { fifo, maxRetries, retryPolicy } = await model.group(caller, groupName);
  return {
    groupName,
    consumeEnable: true,
    consumeMessageOrderly: fifo,
    retryMaxTimes: maxRetries,
    retryQueueNums: await retryQueuesOf(model, caller, groupName),
    consumeBroadcastEnable: true,
    notifyConsumerIdsChangedEnable: true,
    groupRetryPolicy: wireRetryPolicy(retryPolicy),
  };
}

async function consumersOf(model: Model, caller: Caller, group: string): Promise<ConsumerMetadata[]> {
  return [...(await model.members(caller, group)), ...(await model.receivers(caller, group))].map(metadataOf);
}

/** The topics in which the group has offsets or to which a member subscribes. */
async function topicsOf(model: Model, caller: Caller, group: string): Promise<string[]> {
  const subscriptions = (await consumersOf(model, caller, group)).flatMap((each) => each.subscriptions);
  return [...new Set([...(await model.offsets(caller, group)), ...subscriptions].map(({ topic }) => topic))];
}

async function consumeStats({ fields }: Command, caller: Caller, client: Client): Promise<Response> {
  const { model, ctx } = client;
  const group = text(fields, 'consumerGroup');
  const rows: [Queue, object][] = [];
  let countingMs = 0;
  const named = fields.topicList || fields.topic;
  for (const topic of named ? new Set(named.split(';')) : await topicsOf(model, caller, group)) {
    const route = await model
      .route(caller, topic)
      .catch(ignoreRefusals('TOPIC_NOT_FOUND', 'TOPIC_INVALID', 'FORBIDDEN'));
    if (route === undefined) continue;
    const positions = new Map((await model.offsets(caller, group, topic)).map((each) => [each.queue, each]));
    for (const queue of queuesIn(route)) {
      const { offset = 0, delivered } = positions.get(queue.queue) ?? {};
      const pullOffset = delivered?.next ?? offset;
      // tools subtract these offsets from each other, so the differences must be numbers of messages
      const consumerOffset = pullOffset - (delivered?.unfinished ?? 0);
      const began = ctx.clock.monotonic();
      const maxBytes = countingMs < COUNT_MS ? COUNT_BYTES : 0;
      const brokerOffset = pullOffset + (await model.countFrom(caller, queue, pullOffset, maxBytes));
      countingMs += ctx.clock.monotonic() - began;
      const lastTimestamp = await storedBefore(client, caller, queue, consumerOffset);
      rows.push([queue, { brokerOffset, consumerOffset, pullOffset, lastTimestamp }]);
    }
  }
  return { body: offsetTable(rows) };
}

/**
 * Resets to a timestamp (-1 for the end), or one queue to an offset. Without `isForce`, offsets only move backwards.
 */
async function resetOffsets({ fields }: Command, caller: Caller, { model, cluster }: Client): Promise<Response> {
  const [group, topic] = [text(fields, 'group'), text(fields, 'topic')];
  const time = integer(fields, 'timestamp', -1);
  const only = integer(fields, 'queueId', -1);
  const given = only < 0 ? -1 : integer(fields, 'offset', -1);
  const before = new Map((await model.offsets(caller, group, topic)).map(({ queue, offset }) => [queue, offset]));
  const rows: [Queue, number][] = [];
  for (const queue of only < 0 ? queuesIn(await model.route(caller, topic)) : [{ topic, queue: only }]) {
    const { min, max } = await model.bounds(caller, queue);
    if (given >= 0 && (given < min || given > max)) throw malformed(`the offset must be from ${min} to ${max}`);
    const wanted = given >= 0 ? given : time < 0 ? max : await model.offsetAt(caller, queue, time);
    const isForced = given >= 0 || fields.isForce !== 'false';
    rows.push([queue, isForced ? wanted : Math.min(wanted, before.get(queue.queue) ?? wanted)]);
  }
  await model.resetOffsets(caller, group, rows);
  const body = offsetTable(rows);
  await cluster.reset({ group, topic, table: body });
  return { body };
}

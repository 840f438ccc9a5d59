/** Handlers for the group commands of `mqadmin`. */
import type { Caller, GroupSettings, Model, Queue } from '../model/port.ts';
import { queuesIn } from './admin-topics.ts';
import { ignoreRefusals, malformed, Request, Status } from './codes.ts';
import type { Command } from './frame.ts';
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
  [Request.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP]: async (request, caller, { model }) => {
    const body = jsonIn(request);
    const { consumeEnable, consumeMessageOrderly, retryMaxTimes, groupRetryPolicy, retryQueueNums = 1 } = body;
    if (consumeEnable === false) throw malformed('consumeEnable must be true: use access rules to stop a group');
    if (body.notifyConsumerIdsChangedEnable === false) throw malformed('notifyConsumerIdsChanged must be true');
    if (retryQueueNums !== 1)
      throw malformed('retryQueueNums must be 1: use updateTopic to add queues to a retry topic');
    await model.setGroup(caller, text(body, 'groupName'), {
      ...(typeof consumeMessageOrderly === 'boolean' && { fifo: consumeMessageOrderly }),
      ...(typeof retryMaxTimes === 'number' && { maxRetries: retryMaxTimes }),
      ...(groupRetryPolicy !== undefined && { retryPolicy: retryPolicyIn(groupRetryPolicy) }),
    });
    return EMPTY_SUCCESS;
  },

  [Request.DELETE_SUBSCRIPTIONGROUP]: async ({ fields }, caller, { model }) => {
    // version 4 calls the field removeOffset
    await model.deleteGroup(caller, text(fields, 'groupName'), (fields.cleanOffset ?? fields.removeOffset) === 'false');
    return EMPTY_SUCCESS;
  },

  [Request.GET_SUBSCRIPTIONGROUP_CONFIG]: async ({ fields }, caller, { model }) => {
    const group = text(fields, 'group');
    return json(configOf(group, await model.group(caller, group)));
  },

  [Request.GET_ALL_SUBSCRIPTIONGROUP_CONFIG]: async (_request, caller, { model }) => {
    const groups: [string, object][] = [];
    for (const group of await model.groups(caller))
      groups.push([group, configOf(group, await model.group(caller, group))]);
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
    for (const group of await model.groups(caller))
      if ((await topicsOf(model, caller, group)).includes(topic)) groupList.push(group);
    return json({ groupList });
  },

  [Request.GET_CONSUME_STATS]: consumeStats,
  [Request.INVOKE_BROKER_TO_RESET_OFFSET]: resetOffsets,
};

function configOf(groupName: string, { fifo, maxRetries, retryPolicy }: GroupSettings): object {
  return {
    groupName,
    consumeEnable: true,
    consumeMessageOrderly: fifo,
    retryMaxTimes: maxRetries,
    retryQueueNums: 1,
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

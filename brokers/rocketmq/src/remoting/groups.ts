/**
 * Consumers rebalance a topic's queues among themselves. The broker reports the group's members and locks queues for
 * orderly consumers.
 */
import { Pace } from '@robustmq/core/internal/runtime';
import { TIME_SLICE_MS } from '../model/map-paced.ts';
import type { Caller, Queue } from '../model/port.ts';
import { malformed, Request, Status } from './codes.ts';
import { type Command, isObject } from './frame.ts';
import { addressOf } from './names.ts';
import { filterOf, type Subscription } from './registrations.ts';
import {
  type Client,
  EMPTY_SUCCESS,
  type Handlers,
  json,
  jsonIn,
  messageQueue,
  objectsIn,
  type Response,
  text,
} from './request.ts';

const MAX_CLIENT_ID_LENGTH = 255;
/** How many groups of one heartbeat are joined concurrently. */
const MAX_CONCURRENT_JOINS = 64;

export const groupHandlers: Handlers = {
  [Request.HEART_BEAT]: heartbeat,

  [Request.UNREGISTER_CLIENT]: async ({ fields }, _caller, { registrations }) => {
    if (fields.producerGroup) registrations.removeProducer(fields.producerGroup);
    if (fields.consumerGroup) await registrations.removeConsumer(fields.consumerGroup);
    return EMPTY_SUCCESS;
  },

  [Request.CHECK_CLIENT_CONFIG]: (request, _caller, { model }) => {
    const { subscriptionData } = jsonIn(request);
    const subscription = isObject(subscriptionData) ? subscriptionIn(subscriptionData) : undefined;
    const filter = filterOf(subscription?.expressionType, subscription?.subString);
    if (filter !== undefined) model.checkFilter(filter);
    return EMPTY_SUCCESS;
  },

  [Request.GET_CONSUMER_LIST_BY_GROUP]: async ({ fields }, caller, { model }) => {
    const members = await model.members(caller, text(fields, 'consumerGroup'));
    // Return an error instead of an empty list. After an error a consumer keeps its queues, but after an empty list it
    // would drop them until its next heartbeat.
    if (members.length === 0) return { status: Status.SYSTEM_ERROR, remark: 'the group has no consumer' };
    return json({ consumerIdList: [...new Set(members.map(({ clientId }) => clientId))] });
  },

  [Request.LOCK_BATCH_MQ]: async (request, caller, { model, signal, registrations }) => {
    const [group, clientId, queues] = lockIn(request);
    const held = await model.lock(caller, group, clientId, queues, signal);
    registrations.setLocked(group, queues, false);
    registrations.setLocked(group, held, true);
    return json({ lockOKMQSet: held.map(messageQueue) });
  },

  [Request.UNLOCK_BATCH_MQ]: async (request, caller, { model, commits, registrations }) => {
    await commits.settled();
    const [group, clientId, queues] = lockIn(request);
    await model.unlock(caller, group, clientId, queues);
    registrations.setLocked(group, queues, false);
    return EMPTY_SUCCESS;
  },
};

async function heartbeat(request: Command, caller: Caller, client: Client): Promise<Response> {
  const { registrations, peer } = client;
  const body = jsonIn(request);
  const { language, version } = request;
  const connection = { clientId: clientIdIn(body, 'clientID'), clientAddr: addressOf(peer), language, version };
  registrations.info = connection;
  for (const { groupName } of objectsIn(body.producerDataSet))
    if (typeof groupName === 'string') registrations.addProducer(caller, groupName);
  const joinGroup = async (data: Record<string, unknown>): Promise<void> => {
    const group = text(data, 'groupName');
    const subscriptions = objectsIn(data.subscriptionDataSet)
      .map(subscriptionIn)
      .sort((a, b) => (a.topic < b.topic ? -1 : 1));
    await registrations.addConsumer(caller, group, {
      connection,
      consumeType: enumName(data.consumeType, 'CONSUME_PASSIVELY'),
      messageModel: enumName(data.messageModel, 'CLUSTERING'),
      consumeFromWhere: enumName(data.consumeFromWhere, 'CONSUME_FROM_LAST_OFFSET'),
      subscriptions,
    });
    await registrations.ensureRetryTopic(caller, group);
  };
  // one rejected group must not keep the process's other groups from joining
  const pace = new Pace(client.ctx.clock, TIME_SLICE_MS);
  const join = (data: Record<string, unknown>) => Promise.allSettled([joinGroup(data)]);
  for (const result of (await pace.map(objectsIn(body.consumerDataSet), join, MAX_CONCURRENT_JOINS)).flat())
    if (result.status === 'rejected') throw result.reason;
  return EMPTY_SUCCESS;
}

function subscriptionIn(data: Record<string, unknown>): Subscription {
  return {
    topic: text(data, 'topic'),
    subString: typeof data.subString === 'string' ? data.subString : '*',
    expressionType: enumName(data.expressionType, 'TAG'),
    subVersion: (typeof data.subVersion !== 'object' && Number(data.subVersion)) || 0,
  };
}

/** Reads an enum name. Some clients send a number instead, which yields the default. */
function enumName(value: unknown, byDefault: string): string {
  return typeof value === 'string' && value !== '' ? value.toUpperCase() : byDefault;
}

function clientIdIn(body: Record<string, unknown>, name: string): string {
  const clientId = text(body, name);
  if (clientId.length > MAX_CLIENT_ID_LENGTH)
    throw malformed(`a client id can have at most ${MAX_CLIENT_ID_LENGTH} characters`);
  return clientId;
}

function lockIn(request: Command): [group: string, clientId: string, queues: Queue[]] {
  const body = jsonIn(request);
  const queues = objectsIn(body.mqSet).map((each) => {
    const { queueId } = each;
    if (typeof queueId !== 'number' || !Number.isInteger(queueId)) throw malformed('queueId must be an integer');
    return { topic: text(each, 'topic'), queue: queueId };
  });
  return [text(body, 'consumerGroup'), clientIdIn(body, 'clientId'), queues];
}

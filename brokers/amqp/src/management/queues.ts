import type { HttpResponse, Shard } from '@robustmq/core';
import type { KnownQueue } from '../topology/catalog.ts';
import { isReplyQueue } from '../topology/direct-replies.ts';
import { textOf } from '../topology/fields.ts';
import { type Call, createdOrNoContent, type Endpoint, endpoint, NO_CONTENT, ok, requireFound } from './call.ts';
import { type Json, parseObject, parseQueue, tableToJson } from './json.ts';
import { columnSelector, listing, visibleIn } from './listing.ts';
import { appliedPoliciesToJson } from './policies.ts';

/** RabbitMQ's default sample interval. */
const RATE_WINDOW_MS = 5000;

export const queueEndpoints: readonly Endpoint[] = [
  endpoint('GET queues', 'Queues with their counts', listQueues),
  endpoint('GET queues/{vhost}', 'Queues of a virtual host', listQueues),
  endpoint('GET queues/{vhost}/{name}', 'One queue', async (call) =>
    ok(columnSelector(call)(await queueWithRate(call, queueOf(call)))),
  ),
  endpoint('PUT queues/{vhost}/{name}', 'Declares a queue', async (call) => {
    const declared = parseQueue(call.param('name'), parseObject(call.request.body));
    const isNew = !call.host.queues.has(declared.name);
    await (await call.session()).ensureQueue(declared);
    return createdOrNoContent(isNew);
  }),
  endpoint('DELETE queues/{vhost}/{name}', 'Deletes a queue; takes if-empty and if-unused', async (call) => {
    const { query } = call.request;
    const only = { ifEmpty: query['if-empty'] === 'true', ifUnused: query['if-unused'] === 'true' };
    await (await call.session()).deleteQueue(queueOf(call).name, only);
    return NO_CONTENT;
  }),
  endpoint('DELETE queues/{vhost}/{name}/contents', 'Purges a queue', async (call) => {
    await (await (await call.session()).queue(call.param('name'), 'read')).purge();
    return NO_CONTENT;
  }),
];

export function queueOf(call: Call, param = 'name'): KnownQueue {
  const known = call.visible(call.host.queues.get(call.param(param)));
  return requireFound(isReplyQueue(known.name) ? undefined : known);
}

export async function visibleQueues(call: Call): Promise<KnownQueue[]> {
  return (await visibleIn(call, ({ queues }) => queues)).filter(({ name }) => !isReplyQueue(name));
}

export function queueDeclarationToJson({ name, identity, arguments: table }: KnownQueue): Json {
  const { vhost, durable, autoDelete } = identity;
  return { name, vhost, durable, auto_delete: autoDelete, arguments: tableToJson(table) };
}

export async function queueToJson(known: KnownQueue): Promise<Json> {
  const { identity, queue, resource } = known;
  const counts = await queue.counts({ isUse: false }).catch(() => undefined);
  return {
    ...queueDeclarationToJson(known),
    exclusive: identity.exclusive,
    ...appliedPoliciesToJson(known),
    type: textOf(identity.arguments.get('x-queue-type')) ?? 'classic',
    state: counts === undefined ? 'down' : 'running',
    ...(identity.node === undefined && { topic: resource.name }),
    ...(counts && {
      messages: counts.messages + counts.unacknowledged,
      messages_ready: counts.messages,
      messages_unacknowledged: counts.unacknowledged,
      consumers: counts.consumers,
    }),
  };
}

async function listQueues(call: Call): Promise<HttpResponse> {
  return listing(call, await visibleQueues(call), (known) => queueWithRate(call, known));
}

/**
 * The queue as JSON, with its publish rate. The rate is read from the queue's topic, so it covers all nodes and
 * protocols.
 */
async function queueWithRate(call: Call, known: KnownQueue): Promise<Json> {
  const { storage, clock } = call.managed.ctx;
  const json = await queueToJson(known);
  const topic = known.identity.node === undefined ? storage.topic(known.resource.name) : undefined;
  if (topic === undefined || json['state'] === 'down') return json;
  const since = clock.wall() - RATE_WINDOW_MS;
  const counts = await Promise.all(storage.shards(topic).map((shard) => recordsSince(shard, since))).catch(
    () => undefined,
  );
  if (counts === undefined) return json;
  const rate = (1000 * counts.reduce((sum, count) => sum + count, 0)) / RATE_WINDOW_MS;
  return { ...json, message_stats: { publish_details: { rate } } };
}

async function recordsSince(shard: Shard, timestamp: number): Promise<number> {
  const first = await shard.offsetForTimestamp(timestamp);
  return first === undefined ? 0 : (await shard.offsets()).committed - first.offset;
}

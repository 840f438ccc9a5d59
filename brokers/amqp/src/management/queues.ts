import type { HttpResponse } from '@robustmq/core';
import type { QueueCounts } from '../model/port.ts';
import type { KnownQueue } from '../topology/catalog.ts';
import { textOf } from '../topology/fields.ts';
import { isReplyQueue } from '../topology/reply-names.ts';
import { type Call, createdOrNoContent, type Endpoint, endpoint, NO_CONTENT, ok, requireFound } from './call.ts';
import { withIncompleteNodes } from './connections.ts';
import { type Json, parseObject, parseQueue, tableToJson } from './json.ts';
import { columnSelector, listing, visibleIn } from './listing.ts';
import { RATE_WINDOW_MS, type Stats, statsToJson } from './message-stats.ts';
import { appliedPoliciesToJson } from './policies.ts';

/** For a request about more queues, it is cheaper to ask each node for all its idle queues first. */
const MAX_INSPECTED_SINGLY = 500;

/** Both are undefined while the queue is unavailable. `stats` is also left out if the request does not need it. */
export interface Inspection {
  readonly counts?: QueueCounts;
  readonly stats?: Stats;
}

export const queueEndpoints: readonly Endpoint[] = [
  endpoint('GET queues', 'Queues with their counts', listQueues),
  endpoint('GET queues/{vhost}', 'Queues of a virtual host', listQueues),
  endpoint('GET queues/{vhost}/{name}', 'One queue', showQueue),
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
    await (await call.session()).purgeQueue(call.param('name'));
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

/** For requests about most queues. Returns a function that inspects a queue at once, if it is idle. */
export async function idleInspector(call: Call): Promise<(known: KnownQueue) => Inspection | undefined> {
  const idle = await call.topology.store.idleCounts(RATE_WINDOW_MS);
  const withTotals = needsStats(call);
  return (known) => {
    const counts = idle.get(known.id);
    if (counts?.totals === undefined) return undefined;
    return withTotals ? { counts, stats: call.managed.stats.ofIdle(known, counts.totals) } : { counts };
  };
}

export async function inspectQueue(call: Call, known: KnownQueue): Promise<Inspection> {
  const withTotals = needsStats(call);
  const counts = await known.queue.counts({ isUse: false, withTotals }).catch(() => undefined);
  if (counts === undefined) return {};
  return counts.totals ? { counts, stats: await call.managed.stats.of(known, counts.totals) } : { counts };
}

function needsStats({ request }: Call): boolean {
  const { columns, sort = '', disable_stats: isDisabled } = request.query;
  return isDisabled !== 'true' && (!columns || `${columns},${sort}`.includes('message_stats'));
}

async function heldIn(call: Call, { identity }: KnownQueue, counts: QueueCounts): Promise<number> {
  return (counts.held?.count ?? 0) + (await call.topology.store.heldElsewhere()).of(identity);
}

async function queueToJson(call: Call, known: KnownQueue, inspection?: Inspection): Promise<Json> {
  const { identity, topicName } = known;
  const { counts, stats } = inspection ?? (await inspectQueue(call, known));
  return {
    ...queueDeclarationToJson(known),
    exclusive: identity.exclusive,
    ...appliedPoliciesToJson(known),
    type: textOf(identity.arguments.get('x-queue-type')) ?? 'classic',
    state: counts === undefined ? 'down' : 'running',
    ...(identity.node === undefined && { topic: topicName }),
    ...(counts && {
      ...(await lengthsToJson(call, known, counts)),
      messages_dlx: counts.held?.count ?? 0,
      consumers: counts.consumers,
    }),
    ...(stats && { message_stats: statsToJson(stats) }),
  };
}

async function lengthsToJson(call: Call, known: KnownQueue, counts: QueueCounts): Promise<Json> {
  const [{ query }, { stats }] = [call.request, call.managed];
  const lengths = {
    messages: counts.messages + counts.unacknowledged + (await heldIn(call, known, counts)),
    messages_ready: counts.messages,
    messages_unacknowledged: counts.unacknowledged,
  };
  if (query.disable_stats === 'true') return lengths;
  return { ...lengths, ...stats.lengthDetails(known, lengths, 1000 * Number(query.lengths_age ?? 0)) };
}

async function showQueue(call: Call): Promise<HttpResponse> {
  const response = ok(columnSelector(call)(await queueToJson(call, queueOf(call))));
  return withIncompleteNodes(response, await call.topology.store.heldElsewhere());
}

async function listQueues(call: Call): Promise<HttpResponse> {
  let inspectIdle: ReturnType<typeof idleInspector> | undefined;
  let shown = 0;
  const response = await listing(call, await visibleQueues(call), async (known) => {
    if (++shown > MAX_INSPECTED_SINGLY) inspectIdle ??= idleInspector(call);
    return await queueToJson(call, known, (await inspectIdle)?.(known));
  });
  return withIncompleteNodes(response, await call.topology.store.heldElsewhere());
}

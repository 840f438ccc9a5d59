/** Queues of every kind in the whole cluster: their figures, their first messages, and purging. */

import { newQueueCounters, Queues, unknownQueue } from '@robustmq/broker-common/internal/queue';
import { type QueueKey, type Resource, RobustError, StorageError } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { refuseIfProtected } from '@robustmq/core/internal/topics';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow, mayDo, revocationError } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest } from '../../admin/errors.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { BACKLOGS } from '../../admin/paths.ts';
import { parseCount, parseLimit } from '../../admin/query.ts';
import { SharedResult } from '../../admin/shared-result.ts';
import { type EffectsJson, purgeEffects } from '../undo/effects.ts';
import { type ClusterQueues, gatherQueues, ownQueues } from './cluster-queues.ts';
import { firstSorted } from './first-sorted.ts';
import { LocalQueues, type PeekedJson } from './local-queues.ts';
import { backlogOf, idOf, type QueueRow } from './queue-row.ts';

const MAX_QUEUES = 1000;
const MAX_PEEKED = 100;
const TIME_SLICE_MS = 2;
/** A purge counts the messages first, which reads them all. */
const ACTION_TIMEOUT_MS = 60_000;

/** The largest value comes first. Ties are sorted by name. */
const SORT_KEYS: ReadonlyMap<string, (row: QueueRow) => number | undefined> = new Map(
  Object.entries<(row: QueueRow) => number | undefined>({
    backlog: backlogOf,
    name: () => 0,
    ready: ({ ready }) => ready,
    unacknowledged: ({ unacknowledged }) => unacknowledged,
    consumers: ({ consumers }) => consumers,
    age: ({ oldestAgeMs }) => oldestAgeMs,
    published: ({ rates }) => rates?.published,
    delivered: ({ rates }) => rates?.delivered,
    deadLettered: ({ totals }) => totals.deadLettered,
    dropped: ({ totals }) => totals.dropped,
  }),
);
const KEY_FIELDS = ['kind', 'name', 'vhost', 'broker'];
const KEY_PROPERTIES = Object.fromEntries(KEY_FIELDS.map((field) => [field, { type: 'string', maxLength: 1000 }]));
const KEY = objectSchema(['kind', 'name'], KEY_PROPERTIES);

export interface BacklogJson extends Omit<QueueRow, 'resource' | 'isSecondary'> {
  /** What this kind of queue supports and the user may do. */
  readonly actions: QueueRow['actions'];
}

export interface BacklogsJson extends Omit<ClusterQueues, 'rows'> {
  /** The number of matching queues; `queues` is one page of them. */
  readonly total: number;
  readonly queues: readonly BacklogJson[];
}

export interface PeekJson {
  readonly messages: readonly PeekedJson[];
}

type WithQuery = { Querystring: Readonly<Record<string, string | undefined>> };

export function backlogRoutes(app: FastifyInstance, context: AdminContext): void {
  context.reports.serve(context, { queues: ownQueues, peekQueue, purgeQueue });

  const all = new SharedResult(context.clock, () => gatherQueues(context));
  const fresh = new SharedResult(context.clock, () => gatherQueues(context, true));

  /** Does not tell a user who may not see the queue whether it exists. */
  const find = async (request: FastifyRequest, given: Partial<QueueKey>, mayReuse = true): Promise<QueueRow> => {
    const { kind, name, vhost, broker } = given;
    if (kind === undefined || name === undefined) throw invalidRequest('kind and name are required');
    const key = { kind, name, vhost, broker };
    const findIn = ({ rows, silent }: ClusterQueues): QueueRow | undefined => {
      const row = rows.get(idOf(key)) ?? rows.get(idOf({ ...key, vhost: vhost ?? '/' }));
      if (row !== undefined && mayDo(request, 'describe', row.resource)) return visiblePart(request, row);
      if (silent === undefined) return undefined;
      throw new StorageError(
        'NODE_DOWN',
        `the queue was not found, but some queues of node ${silent.join(', ')} are missing from the list`,
        {
          hint: 'Try again',
        },
      );
    };
    const shared = mayReuse ? await (all.reusable ?? fresh.reusable) : undefined;
    // the queue may be newer than the shared figures
    const row = (shared && findIn(shared)) ?? findIn(await fresh.next());
    if (row === undefined) throw unknownQueue(name);
    return row;
  };

  app.get<WithQuery>(
    BACKLOGS,
    documented({
      summary: 'Queues of every kind, with their backlogs',
      query: {
        search: 'A part of the name',
        kind: 'amqp, stream, share, rocketmq or rocketmq-pull',
        sort: `${[...SORT_KEYS.keys()].join(', ')}. Numbers descend, and names ascend`,
        skip: 'The number of queues to leave out',
        limit: `1 to ${MAX_QUEUES}; 100 by default`,
        stale: 'If present, the figures may be about 10 seconds old, which costs less with many queues',
      },
      responses: { 200: 'one page of queues', 400: 'error' },
    }),
    async (request): Promise<BacklogsJson> => {
      const { search = '', kind, sort = 'backlog', skip: skipText = '0', limit: limitText = '100' } = request.query;
      const { stale } = request.query;
      const [skip, limit] = [parseCount('skip', skipText), parseLimit(limitText, MAX_QUEUES)];
      const valueOfRow = SORT_KEYS.get(sort);
      if (valueOfRow === undefined) throw invalidRequest(`sort must be one of ${[...SORT_KEYS.keys()].join(', ')}`);
      const { rows, ...missing } = await all.get({ mayBeStale: stale !== undefined });
      const pace = new Pace(context.clock, TIME_SLICE_MS);
      const found: QueueRow[] = [];
      await pace.map(rows.values(), (row) => {
        const isWanted = (kind ?? row.kind) === row.kind && row.name.includes(search);
        if (isWanted && mayDo(request, 'describe', row.resource)) found.push(visiblePart(request, row));
      });
      const compare = (one: QueueRow, other: QueueRow): number =>
        (valueOfRow(other) ?? -1) - (valueOfRow(one) ?? -1) || byName(one, other);
      const page = (await firstSorted(found, skip + limit, compare, pace)).slice(skip);
      const queues = await pace.map(page, (row) => toJson(request, row));
      return { total: found.length, queues, ...missing };
    },
  );

  app.get<WithQuery>(
    `${BACKLOGS}/queue`,
    documented({
      summary: 'The backlog of one queue',
      query: KEY_FIELDS,
      responses: { 200: 'the queue', 404: 'error' },
    }),
    async (request): Promise<BacklogJson> => toJson(request, await find(request, request.query)),
  );

  app.get<WithQuery>(
    `${BACKLOGS}/messages`,
    documented({
      summary: "A queue's first ready messages. Changes nothing",
      query: [...KEY_FIELDS, 'limit'],
      responses: { 200: 'the messages', 400: 'error', 404: 'error' },
    }),
    async (request): Promise<PeekJson> => {
      const { limit: limitText = '10' } = request.query;
      const limit = parseLimit(limitText, MAX_PEEKED);
      const row = await find(request, request.query);
      allowAction(request, row, 'peek');
      const messages = await context.reports.one(row.node, peekQueue, { queue: keyOf(row), limit }, ACTION_TIMEOUT_MS);
      const revoked = revocationError(request);
      if (revoked !== undefined) throw revoked;
      if (messages === null) throw movedError();
      // the queue may have begun to read another topic
      return { messages: messages.filter(({ topic }) => topic === undefined || row.topics.includes(topic)) };
    },
  );

  app.post<{ Body: QueueKey & { validateOnly?: boolean } }>(
    `${BACKLOGS}/purge`,
    documented({
      summary: "Removes a queue's ready messages. Those that consumers hold stay, and so do retried dead letters",
      body: { ...KEY, properties: { ...KEY_PROPERTIES, validateOnly: { type: 'boolean' } } },
      responses: { 200: 'the number of messages removed, their size and their backup', 400: 'error', 404: 'error' },
    }),
    async (request): Promise<{ purged: number; effects: EffectsJson }> => {
      const row = await find(request, request.body, false);
      allowAction(request, row, 'purge');
      for (const name of row.topics) refuseIfProtected(context.storage().topic(name), 'its queues cannot be purged');
      const effects = await purgeEffects(context, row, await retriedIn(context, row));
      if (request.body.validateOnly) return { purged: row.ready, effects };
      const topic = context.storage().topic(row.topics[0] ?? '');
      if (topic && (effects.backup ?? 'no') !== 'no') await context.storage().notePurge(topic);
      const question = { queue: keyOf(row), topics: row.topics };
      const purged = await context.reports.one(row.node, purgeQueue, question, ACTION_TIMEOUT_MS);
      all.clear();
      fresh.clear();
      if (purged === null) throw movedError();
      return { purged, effects };
    },
  );
}

async function retriedIn({ services }: AdminContext, { resource }: QueueRow): Promise<number> {
  const details = resource.type === 'group' ? await services.get(Queues).describe(resource.name) : undefined;
  return (details?.positions ?? []).reduce((sum, { retried = 0 }) => sum + retried, 0);
}

/** A group's figures are sums over its topics, so they are withheld from a user who may not describe them all. */
function visiblePart(request: FastifyRequest, row: QueueRow): QueueRow {
  if (row.resource.type !== 'group' || row.topics.every((name) => mayDo(request, 'describe', { type: 'topic', name })))
    return row;
  const totals = { ...newQueueCounters(), published: undefined };
  return { ...row, ready: 0, unacknowledged: 0, oldestAgeMs: undefined, rates: undefined, totals, isPartial: true };
}

function byName(one: QueueRow, other: QueueRow): number {
  const isBefore = one.name === other.name ? idOf(one) < idOf(other) : one.name < other.name;
  return isBefore ? -1 : 1;
}

function toJson(request: FastifyRequest, { resource, isSecondary: _, ...row }: QueueRow): BacklogJson {
  const mayRead = (name: string): boolean => mayDo(request, 'read', { type: 'topic', name });
  return {
    ...row,
    topics: row.topics.filter((name) => mayDo(request, 'describe', { type: 'topic', name })),
    actions: row.topics.every(mayRead)
      ? row.actions.filter((action) => mayDo(request, 'read', resourceFor(action, resource)))
      : [],
  };
}

function resourceFor(action: QueueRow['actions'][number], queue: Resource): Resource {
  return queue.type === 'topic' || queue.type === 'group' ? { ...queue, affectsOthers: action !== 'peek' } : queue;
}

/** As in AMQP and in an offset reset, whoever may consume the messages may also discard them. */
function allowAction(request: FastifyRequest, row: QueueRow, action: QueueRow['actions'][number]): void {
  allow(request, 'read', resourceFor(action, row.resource));
  for (const topic of row.topics) allow(request, 'read', topic);
  if (!row.actions.includes(action))
    throw new RobustError('NOT_SUPPORTED', `this queue does not support ${action}`, {
      hint: 'Streams and RocketMQ pull groups cannot be purged, and only its own connection can read an exclusive queue',
    });
}

function keyOf({ kind, name, vhost, broker }: QueueKey): QueueKey {
  return { kind, name, vhost, broker };
}

function movedError(): StorageError {
  return new StorageError('NOT_OWNER', 'the queue has just moved to another node, or was deleted', {
    hint: 'Try again',
  });
}

function peekQueue(
  context: AdminContext,
  { queue, limit }: { readonly queue: QueueKey; readonly limit: number },
): Promise<PeekedJson[] | null> {
  return context.services.get(LocalQueues).peek(queue, limit);
}

function purgeQueue(
  context: AdminContext,
  {
    queue,
    topics,
  }: {
    readonly queue: QueueKey;
    readonly topics: readonly string[];
  },
): Promise<number | null> {
  return context.services.get(LocalQueues).purge(queue, topics);
}

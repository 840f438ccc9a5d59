import {
  DelayedMessages,
  delayedCursorOf,
  parseWhen,
  type WaitingMessage,
} from '@robustmq/broker-common/internal/delayed';
import { type DelayedMessage, RobustError, type ScheduledMessage } from '@robustmq/core';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { LATER, TOPICS } from '../../admin/paths.ts';
import { parseLimit } from '../../admin/query.ts';
import { fromJson, RECORD_FIELDS, type RecordJson, toJson } from '../records/record-json.ts';
import { topicToWrite } from '../records/topic-to-write.ts';
import { delayedLoss } from './deletion.ts';

export interface ScheduleJson {
  readonly delay?: string | number;
  readonly at?: string | number;
  readonly cron?: string;
  readonly timeZone?: string;
  readonly records: readonly RecordJson[];
}

export interface ScheduledJson {
  readonly scheduled: readonly ScheduledMessage[];
}

export interface WaitingJson {
  readonly messages: readonly (Omit<WaitingMessage, 'record'> & { readonly record?: RecordJson })[];
  readonly next?: string;
  /** With `fill`: the ids of the messages that the user may cancel. */
  readonly cancellable?: readonly string[];
}

const SCHEDULE = objectSchema(['records'], {
  delay: { type: ['string', 'integer'], description: '90s, 1h30m, or milliseconds' },
  at: { type: ['string', 'integer'], description: 'ISO 8601, or milliseconds since 1970' },
  cron: { type: 'string', description: 'Five fields, or six with seconds first' },
  timeZone: { type: 'string', description: 'For cron, such as Europe/Berlin; UTC by default' },
  records: {
    type: 'array',
    minItems: 1,
    maxItems: 10_000,
    items: objectSchema([], RECORD_FIELDS),
  },
});

interface ListQuery {
  readonly topic?: string;
  readonly cron?: string;
  readonly limit?: string;
  readonly after?: string;
  readonly fill?: string;
}

const MAX_LIMIT = 1000;
/** To fill a page, messages are read in steps, until this many have been examined. */
const MAX_EXAMINED = 2000;
const STEP_MESSAGES = 200;

/** Delayed messages from any protocol. Permissions are checked on the target topic. */
export function delayedMessageRoutes(app: FastifyInstance, context: AdminContext): void {
  const later = (): DelayedMessages => context.services.get(DelayedMessages);
  context.topicExtensions.push({
    deletionLoss: async (topic, isKept) => (isKept ? undefined : await delayedLoss(context, topic)),
  });

  app.post<{ Params: { name: string } } & { Body: ScheduleJson }>(
    `${TOPICS}/:name/later`,
    documented({
      summary: 'Schedules records: after a delay, at a time, or by a cron expression',
      authorize: (request) => allow(request, 'write', request.params.name),
      body: SCHEDULE,
      responses: { 200: 'id and time of each', 400: 'error', 503: 'error' },
      config: { isUnaudited: true },
    }),
    async (request): Promise<ScheduledJson> => {
      const { name } = request.params;
      const { records, delay, at, cron, timeZone } = request.body;
      const when = parseWhen({ delay: delay?.toString(), at: at?.toString(), cron, timeZone });
      const topic = await topicToWrite(request, context.storage(), name);
      const { client } = request;
      const messages = records.map(
        (record): DelayedMessage => ({
          topic,
          when,
          record: fromJson(record, 0),
          ...(record.shard !== undefined && { shard: record.shard }),
          ...(client !== undefined && { by: client.name, author: client }),
        }),
      );
      return { scheduled: await later().schedule(messages) };
    },
  );

  app.get<{ Querystring: ListQuery }>(
    LATER,
    documented({
      summary: 'Pending delayed messages, earliest first',
      query: {
        topic: 'Only messages for this topic; pages may then be short or empty',
        cron: 'If present, only repeating messages',
        limit: '1 to 1000; 100 by default',
        after: '`next` from the previous page',
        fill: 'If present, examines up to 2,000 messages to fill the page, and lists the `cancellable` ids',
      },
      responses: { 200: 'a page, and `next` if there may be more' },
    }),
    async (request): Promise<WaitingJson> => {
      const { topic, cron, limit = '100', after, fill } = request.query;
      if (topic !== undefined) allow(request, 'read', topic);
      const query = { limit: parseLimit(limit, MAX_LIMIT), after, onlyRepeating: cron !== undefined };
      const isShown = ({ topic: name }: WaitingMessage): boolean =>
        (topic ?? name) === name && mayDo(request, 'read', { type: 'topic', name });
      if (fill === undefined) {
        const page = await later().list(query);
        return { ...page, messages: page.messages.filter(isShown).map(waitingJson) };
      }
      const { messages, next } = await filledPage(later(), query, isShown);
      const cancellable = messages.filter((message) => isCancellable(request, message)).map(({ id }) => id);
      return { messages: messages.map(waitingJson), cancellable, ...(next !== undefined && { next }) };
    },
  );

  app.delete<{ Params: { name: string; id: string } }>(
    `${TOPICS}/:name/later/:id`,
    documented({ summary: 'Cancels a delayed message', responses: { 204: 'it will not be delivered', 404: 'error' } }),
    async (request, reply) => {
      const { name, id } = request.params;
      const mayDelete = mayDo(request, 'delete', { type: 'topic', name });
      allow(request, mayDelete ? 'delete' : 'write', name);
      const mayCancel = ({ topic, by }: WaitingMessage): boolean => {
        // ids can be guessed, so write permission alone must not allow cancelling other users' messages
        if (topic === name && !mayDelete && by !== request.client?.name) allow(request, 'delete', name);
        return topic === name;
      };
      if (await later().cancel(id, mayCancel)) return reply.code(204).send();
      throw new RobustError(
        'MESSAGE_UNKNOWN',
        `no delayed message ${JSON.stringify(id.slice(0, 40))} is pending for ${name}`,
        {
          hint: 'It may have been delivered; robust-server later ls lists the pending messages',
        },
      );
    },
  );
}

async function filledPage(
  later: DelayedMessages,
  query: Parameters<DelayedMessages['list']>[0],
  isShown: (message: WaitingMessage) => boolean,
): Promise<{ readonly messages: readonly WaitingMessage[]; readonly next: string | undefined }> {
  const messages: WaitingMessage[] = [];
  let { limit, after } = query;
  for (let examined = 0; examined < MAX_EXAMINED && messages.length < query.limit; limit = STEP_MESSAGES) {
    const page = await later.list({ ...query, after, limit: Math.min(limit, MAX_EXAMINED - examined) });
    messages.push(...page.messages.filter(isShown));
    examined += limit;
    after = page.next;
    if (after === undefined) break;
  }
  const last = messages.length > query.limit ? messages[query.limit - 1] : undefined;
  return { messages: messages.slice(0, query.limit), next: last === undefined ? after : delayedCursorOf(last) };
}

function isCancellable(request: FastifyRequest, { topic: name, by }: WaitingMessage): boolean {
  const topic = { type: 'topic', name } as const;
  return mayDo(request, 'delete', topic) || (by === request.client?.name && mayDo(request, 'write', topic));
}

function waitingJson({ record, ...rest }: WaitingMessage): WaitingJson['messages'][number] {
  if (record === undefined) return rest;
  const {
    shard: _,
    offset: __,
    timestamp: ___,
    ...json
  } = toJson({ headers: [], ...record, offset: 0, timestamp: 0 }, 0);
  return { ...rest, record: json };
}

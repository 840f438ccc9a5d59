import { type DeadLetter, type DeadLetters, Queues } from '@robustmq/broker-common/internal/queue';
import { hasSchema, Schemas } from '@robustmq/broker-common/internal/schemas';
import { RobustError } from '@robustmq/core';
import { isHeldTopic } from '@robustmq/core/internal/broker';
import { refuseIfProtected } from '@robustmq/core/internal/topics';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow } from '../../admin/allow.ts';
import { reportChange } from '../../admin/audit-changes.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest } from '../../admin/errors.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { type ByName, documented } from '../../admin/openapi.ts';
import { DEAD_LETTERS, guardOfLetters, MAX_DEAD_LETTERS } from '../../admin/paths.ts';
import { parseLimit } from '../../admin/query.ts';
import type { PageQuery } from '../../admin/sorted-page.ts';
import { type RecordJson, toJson } from '../records/record-json.ts';
import { listDeadLetterTopics } from './dead-letter-topics.ts';
import { lettersInDeletion } from './deletion.ts';
import { shardsOfLetters } from './letter-store.ts';

/** If the next wanted dead letter is further away than this, seek to it instead of reading on. */
const MAX_SCAN_GAP = 1000;
/** Dead letters retried concurrently; their messages are held in memory. */
const MAX_CONCURRENT = 16;
const MAX_CONCURRENT_BYTES = 1024 * 1024;

const IDS = { type: 'array', minItems: 1, maxItems: MAX_DEAD_LETTERS, items: { type: 'string', maxLength: 40 } };
const DROP = objectSchema(['ids'], { ids: IDS });
const RETRY = objectSchema(['ids'], {
  ids: IDS,
  mayReachAll: {
    type: 'boolean',
    description: 'Append a message to its topic, for all readers, if the reader that failed cannot be given it alone',
  },
});

export interface DeadLetterJson {
  /** `SHARD:OFFSET` in the dead-letter topic. */
  readonly id: string;
  /** When the message was dead-lettered, as wall time in ms. */
  readonly at: number;
  readonly history: DeadLetter['history'];
  readonly record?: RecordJson;
}

export interface DeadLettersJson {
  readonly letters: readonly DeadLetterJson[];
  /** The `from` of the next page. */
  readonly next?: string;
  /** The node's time, in ms. */
  readonly now: number;
}

export interface HandledJson {
  readonly done: readonly string[];
  /** Ids that are not dead letters, or were already retried or dropped. */
  readonly unknown: readonly string[];
}

type ByIds = ByName & { Body: { ids: readonly string[]; mayReachAll?: boolean } };

export function deadLetterRoutes(app: FastifyInstance, context: AdminContext): void {
  context.topicExtensions.push(lettersInDeletion(context));

  app.get<{ Querystring: PageQuery }>(
    DEAD_LETTERS,
    documented({
      summary: 'Dead-letter topics, including those of RocketMQ groups',
      query: {
        search: 'Substring of the name',
        skip: 'Number of topics to skip, in name order',
        limit: '1 to 100. Returns a page with `total`, and names at most five sources of each topic',
      },
      responses: { 200: 'each with its source topics', 400: 'error' },
    }),
    (request) => listDeadLetterTopics(context, request),
  );

  app.get<ByName & { Querystring: { from?: string; limit?: string } }>(
    `${DEAD_LETTERS}/:name`,
    documented({
      summary: 'Dead letters that were neither retried nor dropped',
      query: { from: 'An id: `next` from the previous response', limit: '1 to 1,000; 100 by default' },
      responses: { 200: 'their histories', 404: 'error' },
    }),
    async (request): Promise<DeadLettersJson> => {
      allow(request, 'read', guardOfLetters(request.params.name));
      const from = parseId(request.query.from ?? '0:0');
      const limit = parseLimit(request.query.limit ?? '100', MAX_DEAD_LETTERS);
      const now = context.clock.wall();
      const letters: DeadLetterJson[] = [];
      for (const shard of shardsOfLetters(context, request.params.name).slice(from.shard))
        for await (const letter of context.services
          .get(Queues)
          .deadLetters.list(shard, shard.index === from.shard ? from.offset : 0)) {
          if (letters.length === limit) return { letters, next: idOf(letter), now };
          letters.push(describe(letter));
        }
      return { letters, now };
    },
  );

  app.get<{ Params: { name: string; id: string } }>(
    `${DEAD_LETTERS}/:name/:id`,
    documented({ summary: 'One dead letter', responses: { 200: 'history and record', 404: 'error' } }),
    async (request): Promise<DeadLetterJson> => {
      const { name, id } = request.params;
      allow(request, 'read', guardOfLetters(name));
      for await (const letter of find(context, name, [id]))
        return { ...describe(letter), record: toJson(letter.record, letter.shard.index) };
      throw new RobustError('DEAD_LETTER_UNKNOWN', `${name} has no dead letter ${id}, or it was retried or dropped`, {
        hint: `List the dead letters with: robust-server dead ls ${name}`,
      });
    },
  );

  app.post<ByIds>(
    `${DEAD_LETTERS}/:name/retry`,
    documented({
      summary: 'Delivers dead letters again to the queues that failed on them, each once',
      authorize: allowHandling,
      body: RETRY,
      responses: { 200: 'the processed and the unknown ids', 404: 'error', 409: 'error' },
    }),
    (request) =>
      applyToDeadLetters(context, request, async (letters, letter) => {
        // anyone who can write to the dead-letter topic can forge a dead letter
        allow(request, 'write', letter.history.topic);
        if (letter.history.omitted === true) allow(request, 'read', letter.history.topic);
        const topic = context.storage().topic(letter.history.topic);
        if (topic !== undefined && hasSchema(topic) && letter.history.omitted !== true)
          await context.services.get(Schemas).check(topic, [letter.record], request.client);
        return letters.retry(letter, request.body);
      }),
  );

  app.post<ByIds>(
    `${DEAD_LETTERS}/:name/drop`,
    documented({
      summary: 'Drops dead letters from the list',
      authorize: allowHandling,
      body: DROP,
      responses: { 200: 'the processed and the unknown ids', 404: 'error' },
    }),
    (request) => {
      const topic = context.storage().topic(guardOfLetters(request.params.name));
      refuseIfProtected(topic, 'its dead letters cannot be dropped');
      return applyToDeadLetters(context, request, (letters, letter) => letters.drop(letter));
    },
  );
}

function allowHandling(request: FastifyRequest<ByName>): void {
  allow(request, 'read', guardOfLetters(request.params.name));
  allow(request, 'write', guardOfLetters(request.params.name));
}

async function applyToDeadLetters(
  context: AdminContext,
  request: FastifyRequest<ByIds>,
  action: (letters: DeadLetters, letter: DeadLetter) => Promise<boolean>,
): Promise<HandledJson> {
  if (isHeldTopic(request.params.name))
    throw invalidRequest(
      'these messages are held, and their bridge retries them itself',
      'Permit their names on the other broker, or delete the topic to discard them',
    );
  const { ids } = request.body;
  const done = new Set<string>();
  const batch: DeadLetter[] = [];
  const flush = async (): Promise<void> => {
    const results = await Promise.allSettled(
      batch.splice(0).map(async (letter) => {
        // these letters belong to their queues, which the rights on the topic do not cover
        if (letter.shard.topic.internal) allow(request, 'read', { type: 'group', name: letter.history.consumer });
        if (await action(context.services.get(Queues).deadLetters, letter)) done.add(idOf(letter));
      }),
    );
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  };
  try {
    for await (const letter of find(context, request.params.name, ids)) {
      batch.push(letter);
      const bytes = batch.reduce((sum, { record }) => sum + (record.value?.length ?? 0), 0);
      // a message that was omitted from its dead letter can be of any size
      if (batch.length === MAX_CONCURRENT || bytes >= MAX_CONCURRENT_BYTES || letter.history.omitted === true)
        await flush();
    }
    await flush();
  } catch (error) {
    // a request that ends with a 4xx status is not audited automatically
    if (done.size > 0) reportChange(request, `partly applied (${done.size} of ${ids.length}): `);
    throw error;
  }
  return { done: [...done], unknown: ids.filter((id) => !done.has(id)) };
}

/** Yields the dead letters with these ids that are still pending, in log order. */
async function* find(context: AdminContext, name: string, ids: readonly string[]): AsyncGenerator<DeadLetter> {
  const shards = shardsOfLetters(context, name);
  const positions = ids.map(parseId).sort((a, b) => a.shard - b.shard || a.offset - b.offset);
  for (const index of new Set(positions.map(({ shard }) => shard))) {
    const shard = shards[0] && context.storage().shard(shards[0].topic, index);
    if (shard === undefined) return;
    const wanted = positions.filter((place) => place.shard === index).map(({ offset }) => offset);
    while (wanted.length > 0) {
      let isAtEnd = true;
      for await (const letter of context.services.get(Queues).deadLetters.list(shard, wanted[0])) {
        const { offset } = letter.record;
        if (wanted.includes(offset)) yield letter;
        while ((wanted[0] ?? Number.POSITIVE_INFINITY) <= offset) wanted.shift();
        isAtEnd = (wanted[0] ?? Number.POSITIVE_INFINITY) - offset <= MAX_SCAN_GAP;
        if (!isAtEnd) break;
      }
      if (isAtEnd) break;
    }
  }
}

function parseId(id: string): { readonly shard: number; readonly offset: number } {
  const [, shard, offset] = /^(0|[1-9]\d{0,8}):(0|[1-9]\d{0,14})$/.exec(id) ?? [];
  if (shard !== undefined) return { shard: Number(shard), offset: Number(offset) };
  throw invalidRequest(
    `${JSON.stringify(id.slice(0, 40))} is not a valid dead letter id`,
    'Use SHARD:OFFSET, such as 0:17',
  );
}

function idOf({ shard, record }: DeadLetter): string {
  return `${shard.index}:${record.offset}`;
}

function describe(letter: DeadLetter): DeadLetterJson {
  return { id: idOf(letter), at: letter.record.timestamp, history: letter.history };
}

import { deadLetterTargetOf, letterTopicOf, ROCKETMQ_DEAD_LETTER_PREFIX } from '@robustmq/broker-common/internal/queue';
import { BRIDGE_DEAD_LETTER_PREFIX } from '@robustmq/broker-common/internal/topics';
import { Pace } from '@robustmq/core/internal/runtime';
import type { FastifyRequest } from 'fastify';
import { mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { BUILT_IN_LETTERS_SUFFIX, guardOfLetters } from '../../admin/paths.ts';
import { parseCount, parseLimit } from '../../admin/query.ts';
import type { PageQuery } from '../../admin/sorted-page.ts';

const MAX_TOPICS = 100;
const MAX_NAMED_SOURCES = 5;

export interface DeadLetterTopicJson {
  /** A topic, or `TOPIC:dead`. */
  readonly name: string;
  /** The topics whose dead letters it receives. */
  readonly of: readonly string[];
  /** The RocketMQ consumer group whose dead letters it receives. */
  readonly rocketmqGroup?: string;
  /** The MQTT bridge whose dead letters it receives. */
  readonly bridge?: string;
  /** The number of source topics. This and the following fields are set only in a page. */
  readonly sourceCount?: number;
  /** A dead-letter topic is created when its first dead letter arrives. */
  readonly exists?: boolean;
  readonly mayRead?: boolean;
}

export interface DeadLetterTopicsJson {
  readonly topics: readonly DeadLetterTopicJson[];
  /** The number of matching topics. Set only in a page. */
  readonly total?: number;
}

/** Lists all dead-letter topics, or one page of them if the request has a limit. */
export async function listDeadLetterTopics(
  context: AdminContext,
  request: FastifyRequest<{ Querystring: PageQuery }>,
): Promise<DeadLetterTopicsJson> {
  const { search = '', skip = '0', limit } = request.query;
  const from = parseCount('skip', skip);
  const end = limit === undefined ? undefined : from + parseLimit(limit, MAX_TOPICS);
  const sources = await sourcesByTopic(context, request);
  const part = search.toLowerCase();
  const names = [...sources.keys()].filter((name) => name.toLowerCase().includes(part)).sort();
  const topics = names.slice(from, end).map((name): DeadLetterTopicJson => {
    const group = name.startsWith(ROCKETMQ_DEAD_LETTER_PREFIX) && {
      rocketmqGroup: name.slice(ROCKETMQ_DEAD_LETTER_PREFIX.length),
    };
    const bridge = name.startsWith(BRIDGE_DEAD_LETTER_PREFIX) && {
      bridge: name.slice(BRIDGE_DEAD_LETTER_PREFIX.length),
    };
    return { name, of: sources.get(name)?.sort() ?? [], ...group, ...bridge };
  });
  if (end === undefined) return { topics };
  const page = topics.map(({ of, ...topic }) => ({
    ...topic,
    of: of.slice(0, MAX_NAMED_SOURCES),
    sourceCount: of.length,
    exists: context.storage().topic(guardOfLetters(topic.name)) !== undefined,
    mayRead: mayDo(request, 'read', { type: 'topic', name: guardOfLetters(topic.name) }),
  }));
  return { topics: page, total: names.length };
}

async function sourcesByTopic(context: AdminContext, request: FastifyRequest): Promise<Map<string, string[]>> {
  const sources = new Map<string, string[]>();
  const pace = new Pace(context.clock);
  for (const topic of [...context.storage().topics()]) {
    const turn = pace.step();
    if (turn !== undefined) await turn;
    const hasBuiltIn = context.storage().topic(letterTopicOf(topic)) !== undefined;
    if (topic.internal && !hasBuiltIn) continue;
    const target = deadLetterTargetOf(context.storage(), topic);
    const isOfReader =
      topic.name.startsWith(ROCKETMQ_DEAD_LETTER_PREFIX) || topic.name.startsWith(BRIDGE_DEAD_LETTER_PREFIX);
    if (target === undefined && !isOfReader && !hasBuiltIn) continue;
    if (!mayDo(request, 'describe', { type: 'topic', name: topic.name })) continue;
    if (hasBuiltIn) sources.set(topic.name + BUILT_IN_LETTERS_SUFFIX, [topic.name]);
    if (topic.internal) continue;
    if (isOfReader && !sources.has(topic.name)) sources.set(topic.name, []);
    if (target !== undefined && sources.get(target)?.push(topic.name) === undefined) sources.set(target, [topic.name]);
  }
  return sources;
}

import type { Storage } from '@robustmq/core';
import type { FastifyRequest } from 'fastify';
import { mayDo } from './allow.ts';

/** Periods at the end are captured apart, because they may end either the name or the sentence. */
const WORD = /(?<![\w.-])([\w.-]*[\w-])(\.*)/g;
/** A table's folder has this after the topic's name if the plain name was taken. */
const TABLE_FOLDER_SUFFIX = /-[0-9a-f]{12}$/;
/** The fields of reports and rules that can name a topic. Codes, states and instance names must stay as they are. */
const NAMING_FIELDS = new Set(['topic', 'where', 'detail', 'message', 'hint', 'risks', 'match', 'deadLetterTopic']);

/** Replaces the names of topics that the caller may not describe in a text that the node wrote, such as a warning. */
export function withoutHiddenTopics(request: FastifyRequest, storage: Storage | undefined, text: string): string {
  const isHidden = (name: string): boolean =>
    storage?.topic(name) !== undefined && !mayDo(request, 'describe', { type: 'topic', name });
  return text.replace(WORD, (whole, word: string, periods: string) =>
    [word, whole, word.replace(TABLE_FOLDER_SUFFIX, '')].some(isHidden) ? `(hidden)${periods}` : whole,
  );
}

/** Applies {@link withoutHiddenTopics} throughout a response that needs only the permission to describe the cluster. */
export function visibleReport<T extends object>(request: FastifyRequest, storage: Storage | undefined, report: T): T {
  const visible = (value: unknown): unknown =>
    typeof value === 'string' ? withoutHiddenTopics(request, storage, value) : value;
  return JSON.parse(JSON.stringify(report), (field, value) => {
    if (!NAMING_FIELDS.has(field)) return value;
    return Array.isArray(value) ? value.map(visible) : visible(value);
  });
}

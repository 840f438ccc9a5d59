import type { Storage } from '@robustmq/core';
import type { FastifyRequest } from 'fastify';
import type { Problem } from '../node/readiness.ts';
import { mayDo } from './allow.ts';

/** Periods at the end are captured apart, because they may end either the name or the sentence. */
const WORD = /(?<![\w.-])([\w.-]*[\w-])(\.*)/g;
/** A table's folder has this after the topic's name if the plain name was taken. */
const TABLE_FOLDER_SUFFIX = /-[0-9a-f]{12}$/;

/** Replaces the names of topics that the caller may not describe in a text that the node wrote, such as a warning. */
export function withoutHiddenTopics(request: FastifyRequest, storage: Storage | undefined, text: string): string {
  const isHidden = (name: string): boolean =>
    storage?.topic(name) !== undefined && !mayDo(request, 'describe', { type: 'topic', name });
  return text.replace(WORD, (whole, word: string, periods: string) =>
    [word, whole, word.replace(TABLE_FOLDER_SUFFIX, '')].some(isHidden) ? `(hidden)${periods}` : whole,
  );
}

export function visibleProblems(
  request: FastifyRequest,
  storage: Storage | undefined,
  problems: readonly Problem[],
): Problem[] {
  const visible = (text: string): string => withoutHiddenTopics(request, storage, text);
  return problems.map((one) => ({ ...one, where: visible(one.where), detail: visible(one.detail) }));
}

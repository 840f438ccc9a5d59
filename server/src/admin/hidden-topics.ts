import type { Storage } from '@robustmq/core';
import type { FastifyRequest } from 'fastify';
import { mayDo } from './allow.ts';

/** Periods at the end are captured apart, because they may end either the name or the sentence. */
const WORD = /(?<![\w.-])([\w.-]*[\w-])(\.*)/g;

/** Replaces the names of topics that the caller may not describe in a text that the node wrote, such as a warning. */
export function withoutHiddenTopics(request: FastifyRequest, storage: Storage | undefined, text: string): string {
  const isHidden = (name: string): boolean =>
    storage?.topic(name) !== undefined && !mayDo(request, 'describe', { type: 'topic', name });
  return text.replace(WORD, (whole, word: string, periods: string) =>
    isHidden(word) || isHidden(whole) ? `(hidden)${periods}` : whole,
  );
}

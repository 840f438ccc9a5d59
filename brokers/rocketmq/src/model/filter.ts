import type { StoredRecord } from '@robustmq/core';
import { lruCache } from '@robustmq/core/internal/runtime';
import { RocketError } from '../errors.ts';
import type { Filter } from './port.ts';
import { decodeHeaders, TAG } from './record.ts';
import { parseSql } from './sql.ts';

export const MAX_EXPRESSION_LENGTH = 16_384;
/** Parsed filters are cached, because clients send theirs with every request. */
const MAX_CACHED_FILTERS = 256;

export type Matches = (record: Pick<StoredRecord, 'headers'>) => boolean;

export class Filters {
  readonly #parsed = lruCache<string, Matches>(MAX_CACHED_FILTERS);

  /** Returns undefined if every message matches. @throws FILTER_INVALID */
  of(filter: Filter | undefined): Matches | undefined {
    if (filter === undefined) return undefined;
    const expression = filter.expression.trim();
    if (filter.type === 'tag' && (expression === '' || expression === '*')) return undefined;
    if (expression.length > MAX_EXPRESSION_LENGTH)
      throw new RocketError('FILTER_INVALID', `the filter has more than ${MAX_EXPRESSION_LENGTH} characters`);
    const key = filter.type + expression;
    const matches = this.#parsed.get(key) ?? (filter.type === 'tag' ? byTags(expression) : bySql(expression));
    this.#parsed.set(key, matches);
    return matches;
  }
}

function byTags(expression: string): Matches {
  const tags = new Set(expression.split('||').map((tag) => tag.trim()));
  tags.delete('');
  if (tags.size === 0) throw new RocketError('FILTER_INVALID', 'the filter names no tag: write it as a || b, or *');
  return ({ headers }) => {
    const tag = headers.findLast(({ key }) => key === TAG)?.value;
    return tag !== undefined && tag !== null && tags.has(Buffer.from(tag).toString());
  };
}

function bySql(expression: string): Matches {
  const holds = parseSql(expression);
  return (record) => {
    const { own, properties } = decodeHeaders(record);
    return holds((name) => (name === TAG ? own : properties).get(name));
  };
}

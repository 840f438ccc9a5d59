/** Pages of long lists that are kept in memory in no useful order. */
import { type Clock, countWhile } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { invalidRequest } from './errors.ts';
import { parseCount, parseLimit } from './query.ts';

const MAX_LIMIT = 100;
/** The skipped items are kept in order too, so the cost of a page grows with their number. */
const MAX_SKIP = 10_000;

export const PAGE_QUERY: Readonly<Record<string, string>> = {
  search: 'Substring of a name, in any case',
  skip: `Number of items to skip, at most ${MAX_SKIP}`,
  limit: `1 to ${MAX_LIMIT}. Without search, skip and limit, the response has all items`,
};

export type PageQuery = { readonly search?: string; readonly skip?: string; readonly limit?: string };

export interface PageRequest {
  /** In lower case. */
  readonly search: string;
  readonly skip: number;
  readonly limit: number;
}

export interface ListOrder<Item> {
  compare(a: Item, b: Item): number;
  /** The text that a search looks in. */
  textOf(item: Item): string;
  isListed?(item: Item): boolean;
}

/**
 * @returns undefined if the caller wants the whole list
 * @throws REQUEST_INVALID
 */
export function pageRequest({ search, skip, limit }: PageQuery): PageRequest | undefined {
  if ((search ?? skip ?? limit) === undefined) return undefined;
  const skipped = parseCount('skip', skip ?? '0');
  if (skipped > MAX_SKIP) throw invalidRequest(`skip must be at most ${MAX_SKIP}`, 'Use a search to shorten the list');
  return { search: search?.toLowerCase() ?? '', skip: skipped, limit: parseLimit(limit ?? '50', MAX_LIMIT) };
}

/** Reads the items once, in time slices, and sorts only those up to the end of the page. */
export async function sortedPage<Item>(
  clock: Clock,
  items: Iterable<Item>,
  { compare, textOf, isListed }: ListOrder<Item>,
  { search, skip, limit }: PageRequest,
): Promise<{ readonly page: Item[]; readonly total: number }> {
  const pace = new Pace(clock, 2);
  const first: Item[] = [];
  let total = 0;
  for (const item of items) {
    const turn = pace.step();
    if (turn !== undefined) await turn;
    if ((search !== '' && !textOf(item).toLowerCase().includes(search)) || isListed?.(item) === false) continue;
    total++;
    const last = first[skip + limit - 1];
    if (last !== undefined && compare(item, last) >= 0) continue;
    if (last !== undefined) first.pop();
    first.splice(positionOf(item, first, compare), 0, item);
  }
  return { page: first.slice(skip), total };
}

export function compareText(a = '', b = ''): number {
  return a === b ? 0 : a < b ? -1 : 1;
}

function positionOf<Item>(item: Item, sorted: readonly Item[], compare: ListOrder<Item>['compare']): number {
  return countWhile(sorted.length, (at) => sorted[at] !== undefined && compare(sorted[at], item) <= 0);
}

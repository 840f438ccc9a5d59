import type { HttpResponse } from '@robustmq/core';
import { badRequest, type Call, ok } from './call.ts';
import type { Json } from './json.ts';
import { matches } from './patterns.ts';

const MAX_PAGE_SIZE = 500;
const DEFAULT_CONCURRENCY = 32;
/** Kept short, because any user may send a pattern and matching blocks the event loop. */
const MATCH_TIMEOUT_MS = 100;

/**
 * Lists items with RabbitMQ's parameters `name`, `use_regex`, `page`, `page_size` and `columns`. Only the items on the
 * requested page are inspected.
 */
export async function listing<T extends { readonly name: string }>(
  call: Call,
  all: readonly T[],
  show: (item: T) => Json | Promise<Json>,
): Promise<HttpResponse> {
  const { query } = call.request;
  const filtered = filterByName(all, query['name'], query['use_regex'] === 'true');
  const columns = query['columns']?.split(',').map((column) => column.split('.')[0]);
  const showColumns = async (item: T): Promise<Json> => {
    const json = await show(item);
    return columns ? Object.fromEntries(Object.entries(json).filter(([name]) => columns.includes(name))) : json;
  };
  if (query['page'] === undefined) return ok(await mapInBatches(call, filtered, showColumns));
  const [page, size] = [Number(query['page']), Number(query['page_size'] ?? 100)];
  if (!(Number.isInteger(page) && Number.isInteger(size) && page > 0 && size > 0 && size <= MAX_PAGE_SIZE))
    throw badRequest(`page must be at least 1, and page_size must be 1 to ${MAX_PAGE_SIZE}`);
  const items = await mapInBatches(call, filtered.slice((page - 1) * size, page * size), showColumns);
  return ok({
    items,
    item_count: items.length,
    filtered_count: filtered.length,
    total_count: all.length,
    page,
    page_size: size,
    page_count: Math.ceil(filtered.length / size),
  });
}

function filterByName<T extends { readonly name: string }>(
  all: readonly T[],
  wanted: string | undefined,
  isPattern: boolean,
): readonly T[] {
  if (!wanted || all.length === 0) return all;
  if (!isPattern) return all.filter(({ name }) => name.toLowerCase().includes(wanted.toLowerCase()));
  const fits = matches(
    wanted,
    'i',
    all.map(({ name }) => name),
    MATCH_TIMEOUT_MS,
  );
  return all.filter((_, at) => fits[at]);
}

export async function mapInBatches<T, R>(
  { pace }: Call,
  items: readonly T[],
  work: (item: T) => Promise<R>,
  concurrency: number = DEFAULT_CONCURRENCY,
): Promise<R[]> {
  const results: R[] = [];
  for (let at = 0; at < items.length; at += concurrency) {
    results.push(...(await Promise.all(items.slice(at, at + concurrency).map(work))));
    await pace.turn();
  }
  return results;
}

export function sortByName<T extends { readonly name: string }>(items: Iterable<T>): T[] {
  return [...items].sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Client for RabbitMQ's management API, which the AMQP broker serves beside the Admin API. */
import type { Query } from './api.ts';

export type Table = Readonly<Record<string, unknown>>;

export interface Paged<T> {
  readonly items: readonly T[];
  readonly filtered_count: number;
}

export const PAGE_SIZE = 50;

export function managementUrl(path: readonly string[], query: Query = {}): string {
  const given = Object.entries(query).map(([name, value = '']) => [name, `${value}`]);
  return `api/${path.map(encodeURIComponent).join('/')}?${new URLSearchParams(given)}`;
}

export function pageFrom(skip: number): Query {
  return { page: skip / PAGE_SIZE + 1, page_size: PAGE_SIZE };
}

export function tableText(table: Table): string {
  return Object.entries(table)
    .map(([key, value]) => `${key}: ${JSON.stringify(value)}`)
    .join(', ');
}

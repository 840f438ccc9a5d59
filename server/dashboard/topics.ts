import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { TopicUsageJson } from '../src/admin/topic-usage.ts';
import type { UsageJson } from '../src/admin/usage-routes.ts';
import { url, useJson } from './api.ts';
import { Field } from './form.ts';
import { count, money, size } from './format.ts';
import { EngineName, link, note, pager, row, table, type View, whenLoaded } from './layout.ts';
import { useRates } from './live.ts';

const PAGE_SIZE = 50;

export function Topics(): View {
  const [query, setQuery] = useState({ search: '', skip: 0 });
  const internal = query.search.startsWith('__') ? 1 : undefined;
  const usage = useJson<UsageJson>(url(['usage'], { ...query, internal, limit: PAGE_SIZE }));
  const changed = (search: string): void => setQuery({ search: search.trim(), skip: 0 });
  return [
    h('h1', null, 'Topics'),
    h(
      'section',
      null,
      row(h(Field, { label: 'Search topics', changed }), note(link('New topic', 'new-topic'))),
      whenLoaded(usage, ({ topics, total }) => [
        h(UsageTable, { topics }),
        pager(query.skip, PAGE_SIZE, total, (skip) => setQuery({ ...query, skip })),
      ]),
    ),
  ];
}

export function UsageTable({ topics }: Pick<UsageJson, 'topics'>): View {
  const rates = useRates(topics.map(({ name }) => name));
  return table(topics, {
    Topic: ({ name }) => link(name, 'topics', name),
    '#Shards': ({ shardCount }) => count(shardCount),
    Engine: ({ engine }) => h(EngineName, { instance: engine }),
    Stored: ({ stored }) => stored.map(({ instance, bytes }) => h(EngineName, { instance, more: size(bytes) })),
    '#Records/s': ({ name }) => count(rates.get(name)?.records),
    '#Bytes/s': ({ name }) => size(rates.get(name)?.bytes),
    '#Cost/month': (topic) => money(monthlyCost(topic)),
    '#Request cost': ({ requestCost }) => money(requestCost),
  });
}

/** Undefined if any of the engines has no price. */
function monthlyCost({ stored }: TopicUsageJson): number | undefined {
  const sum = stored.reduce((total, { perMonth = Number.NaN }) => total + perMonth, 0);
  return Number.isNaN(sum) ? undefined : sum;
}

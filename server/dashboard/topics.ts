import { h } from 'preact';
import type { TopicUsageJson } from '../src/features/cost/topic-usage.ts';
import type { UsageJson } from '../src/features/cost/usage-routes.ts';
import { DeletedTopics } from './deleted-topics.ts';
import { count, money, size } from './format.ts';
import { EngineName, hrefOf, link, row, table, type View } from './layout.ts';
import { useRates } from './live.ts';
import { useMay } from './permissions.ts';
import { useSearchList } from './search-list.ts';

/** With `engine`, lists only the topics that use that instance. */
export function Topics({ engine }: { readonly engine?: string }): View {
  const { search, searchField, empty, show } = useSearchList<UsageJson>({
    noun: 'topics',
    route: ['usage'],
    query: (text) => ({ engine, internal: text.startsWith('__') ? 1 : undefined }),
  });
  // a user who may create only some names gets the link by searching for one of them
  const mayCreate = useMay('topic', search)('create');
  const mayRestore = useMay()('alter');
  const create = mayCreate && !engine && h('a', { class: 'button', href: hrefOf('new-topic', search) }, 'New topic');
  const none = empty(
    engine
      ? 'No topics use this instance.'
      : 'No topics yet. A topic is a log of messages, and the first message sent to a name creates one.',
  );
  return [
    h('h1', null, engine ? `Topics on ${engine}` : 'Topics'),
    h(
      'section',
      null,
      row(searchField, create),
      show(({ topics }) => h(UsageTable, { topics, empty: none })),
    ),
    mayRestore && !engine && h(DeletedTopics, null),
  ];
}

export function UsageTable({ topics, empty }: Pick<UsageJson, 'topics'> & { readonly empty?: View }): View {
  const rates = useRates(topics.map(({ name }) => name));
  return table(
    topics,
    {
      Topic: ({ name, isProtected }) => [link(name, 'topics', name), isProtected && ' (protected)'],
      '#Shards': ({ shardCount }) => count(shardCount),
      Engine: ({ engine }) => h(EngineName, { instance: engine }),
      Stored: ({ stored, tables = [] }) => [
        stored.map(({ instance, bytes }) => h(EngineName, { instance, more: size(bytes) })),
        tables.map(({ instance, bytes }) => h(EngineName, { instance, more: `${size(bytes)} (table)` })),
      ],
      '#Records/s': ({ name }) => count(rates.get(name)?.records),
      '#Bytes/s': ({ name }) => size(rates.get(name)?.bytes),
      '#Cost/month': (topic) => money(monthlyCost(topic)),
      '#Request cost': ({ requestCost }) => money(requestCost),
    },
    empty,
  );
}

/** Undefined if any of the engines has no price. A table without a price adds nothing. */
function monthlyCost({ stored, perMonth }: TopicUsageJson): number | undefined {
  return stored.some((tier) => tier.perMonth === undefined) ? undefined : perMonth;
}

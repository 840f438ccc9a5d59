import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { BacklogJson, BacklogsJson } from '../src/features/queues/backlog-routes.ts';
import { url, useJson } from './api.ts';
import { Field } from './form.ts';
import { count, duration } from './format.ts';
import { card, link, note, pager, row, table, type View, whenLoaded } from './layout.ts';

const PAGE_SIZE = 50;
const LARGEST_COUNT = 5;

export const KINDS: Readonly<Record<string, string>> = {
  amqp: 'AMQP queue',
  stream: 'AMQP stream',
  share: 'Share group',
  rocketmq: 'RocketMQ group',
  'rocketmq-pull': 'RocketMQ pull group',
};
const SORTS: Readonly<Record<string, string>> = {
  backlog: 'Largest backlog',
  name: 'Name',
  age: 'Oldest message',
  unacknowledged: 'Unacknowledged',
  consumers: 'Consumers',
  published: 'Published/s',
  delivered: 'Delivered/s',
  deadLettered: 'Dead letters',
  dropped: 'Dropped',
};
const EMPTY = [
  'No queues yet. A queue hands each message to one of its consumers. Declare one with an AMQP client, start a Kafka share consumer or a RocketMQ consumer, or run ',
  h('code', null, 'robust-server queue set NAME'),
  '.',
];

export function Queues(): View {
  const [query, setQuery] = useState(queryInUrl);
  const change = (changes: Partial<typeof query>): void => {
    const next = { ...query, skip: 0, ...changes };
    const given = Object.entries(next).flatMap(([name, value]) => (value ? [[name, `${value}`]] : []));
    // replacing the URL does not fire `hashchange`, so the focus stays where it is
    history.replaceState(
      null,
      '',
      given.length === 0 ? '#/queues' : `#/queues//${encodeURIComponent(`${new URLSearchParams(given)}`)}`,
    );
    setQuery(next);
  };
  const choice = (label: string, name: 'kind' | 'sort', titles: Readonly<Record<string, string>>): View =>
    h(Field, {
      label,
      options: Object.values(titles),
      initial: titles[query[name]] ?? Object.values(titles)[0] ?? '',
      changed: (title) => change({ [name]: Object.keys(titles).find((key) => titles[key] === title) ?? '' }),
    });
  const list = whenLoaded(
    useJson<BacklogsJson>(url(['backlogs'], { ...query, limit: PAGE_SIZE })),
    ({ queues, total }) => [
      table(
        queues,
        {
          ...backlogColumns(queues),
          '#In/s': ({ rates }) => count(rates?.published),
          '#Out/s': ({ rates }) => count(rates?.delivered),
          '#Oldest': ({ oldestAgeMs }) => duration(oldestAgeMs),
          '#Dead letters': ({ totals }) => count(totals.deadLettered),
          '#Dropped': ({ totals }) => count(totals.dropped),
        },
        query.search || query.kind || query.skip ? 'No queue matches.' : EMPTY,
        ({ kind, name, vhost, broker }) => JSON.stringify([kind, name, vhost, broker]),
      ),
      pager(query.skip, PAGE_SIZE, total, (skip) => change({ skip })),
    ],
  );
  const search = h(Field, {
    label: 'Search queues',
    initial: query.search,
    changed: (text) => change({ search: text }),
  });
  const filters = row(search, choice('Kind', 'kind', { '': 'All', ...KINDS }), choice('Sort by', 'sort', SORTS));
  return [h('h1', null, 'Queues'), h('section', null, filters, list)];
}

/** For the Overview. Shows nothing while no queue has a backlog. */
export function LargestBacklogs(): View {
  const { data } = useJson<BacklogsJson>(url(['backlogs'], { limit: LARGEST_COUNT, stale: 'true' }));
  const queues = data?.queues.filter(
    ({ kind, ready, unacknowledged, held = 0 }) => kind !== 'stream' && ready + unacknowledged + held > 0,
  );
  if (data === undefined || !queues?.length) return null;
  const list = table(queues, { ...backlogColumns(queues), '#Oldest': ({ oldestAgeMs }) => duration(oldestAgeMs) });
  return card(
    'Largest backlogs',
    whenLoaded({ data }, () => list),
    note(link('All queues', 'queues')),
  );
}

export function kindText({ kind, vhost = '/' }: BacklogJson): string {
  return `${KINDS[kind] ?? kind}${vhost === '/' ? '' : ` in ${vhost}`}`;
}

export function readyText({ ready, isPartial }: BacklogJson): string {
  return isPartial ? `at least ${count(ready)}` : count(ready);
}

/** Marks a queue that has messages and nobody who takes them. */
export function consumersText({ kind, ready, consumers, rates }: BacklogJson): View {
  const isUnread = kind !== 'stream' && ready > 0 && consumers === 0 && !rates?.delivered;
  return isUnread ? h('span', { class: 'warn' }, 'none') : count(consumers);
}

function queueLink({ kind, name, vhost, broker }: BacklogJson): View {
  return link(name, 'queues', ...[kind, name, vhost, broker].filter((part) => part !== undefined));
}

/** The list's selection is the last segment of `#/queues//SELECTION`. */
function queryInUrl(): { search: string; kind: string; sort: string; skip: number } {
  const given = new URLSearchParams(new URLSearchParams(`all=${location.hash.split('/')[3] ?? ''}`).get('all') ?? '');
  const text = (name: string): string => given.get(name) ?? '';
  return { search: text('search'), kind: text('kind'), sort: text('sort'), skip: Number(text('skip')) || 0 };
}

/** The first columns of both lists. Held messages are shown only while a listed queue has some. */
function backlogColumns(queues: readonly BacklogJson[]): Record<string, (queue: BacklogJson) => View> {
  return {
    Queue: queueLink,
    Kind: kindText,
    '#Ready': readyText,
    '#Unacked': ({ unacknowledged }) => count(unacknowledged),
    ...(queues.some(({ held }) => held) && { '#Held': ({ held }) => count(held) }),
    '#Consumers': consumersText,
  };
}

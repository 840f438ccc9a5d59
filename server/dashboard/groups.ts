import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { Lag } from '../src/admin/group-lag.ts';
import type { GroupDetailsJson, GroupJson } from '../src/admin/group-routes.ts';
import { url, useJson } from './api.ts';
import { Field } from './form.ts';
import { count } from './format.ts';
import { card, link, note, pager, row, table, type View, whenLoaded } from './layout.ts';

const PAGE_SIZE = 50;

export function Groups(): View {
  const [{ search, skip }, setQuery] = useState({ search: '', skip: 0 });
  const list = whenLoaded(useJson<{ groups: GroupJson[] }>(url(['groups'])), ({ groups }) => {
    const found = groups.filter(({ group }) => group.includes(search)).sort((a, b) => b.lag.records - a.lag.records);
    return [
      table(found.slice(skip, skip + PAGE_SIZE), {
        Group: ({ group }) => link(group, 'groups', group),
        Protocol: ({ type }) => type ?? '',
        State: ({ state }) => state,
        '#Members': ({ members }) => count(members),
        '#Lag': ({ lag }) => lagText(lag),
      }),
      pager(skip, PAGE_SIZE, found.length, (to) => setQuery({ search, skip: to })),
    ];
  });
  const field = h(Field, { label: 'Search groups', changed: (text) => setQuery({ search: text, skip: 0 }) });
  return [h('h1', null, 'Consumer groups'), h('section', null, row(field), list)];
}

export function Group({ name }: { readonly name: string }): View {
  const [skip, setSkip] = useState(0);
  const group = whenLoaded(
    useJson<GroupDetailsJson>(url(['groups', name])),
    ({ type, protocol, state, lag, consumers, positions }) => [
      note(
        [state, `lag ${lagText(lag)}`, type && `${type} protocol`, protocol && `assignor ${protocol}`]
          .filter(Boolean)
          .join(' · '),
      ),
      card(
        'Positions',
        table(positions.slice(skip, skip + PAGE_SIZE), {
          Topic: ({ topic }) => link(topic, 'topics', topic),
          '#Shard': ({ shard }) => shard,
          '#Offset': ({ offset }) => count(offset),
          '#End': ({ end }) => count(end),
          '#Lag': (position) => count(position.lag),
        }),
        pager(skip, PAGE_SIZE, positions.length, setSkip),
      ),
      card(
        'Members',
        table(consumers, {
          Client: ({ clientId }) => clientId,
          Member: ({ id }) => id,
          Host: ({ host }) => host,
          '#Shards': ({ assigned }) => count(assigned.length),
        }),
      ),
    ],
  );
  return [h('h1', null, name), group];
}

function lagText({ records, unknownShards }: Lag): string {
  return unknownShards === 0 ? count(records) : `at least ${count(records)}`;
}

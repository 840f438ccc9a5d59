/** The Table tab of a topic. */
import { h } from 'preact';
import type { TopicTablesJson } from '../src/features/tables/table-lookup.ts';
import type { TopicJson } from '../src/features/topics/topic-routes.ts';
import { Field, Form, type Values } from './form.ts';
import { count } from './format.ts';
import { card, link, note, table, type View } from './layout.ts';
import { useMay } from './permissions.ts';
import { TableDetails } from './table.ts';
import { stateBadge } from './tables.ts';
import { change } from './topic-change.ts';
import { type AlterProps, useTableStores, writesTable } from './topic-settings.ts';

export function TopicTable({ topic, altered }: AlterProps): View {
  const others = topic.tables?.filter(({ state }) => state !== 'active') ?? [];
  const list = table(others, {
    Table: ({ name }) => link(name, 'tables', name),
    State: stateBadge,
    Store: ({ store }) => store,
    '#Rows': ({ rows }) => count(rows),
  });
  return [
    writesTable(topic) ? activeTable(topic) : h(EnableCard, { topic, altered }),
    others.length > 0 &&
      card('Earlier tables', note('A kept table resumes when the topic writes to its store again.'), list),
  ];
}

function activeTable({ name, tables }: TopicJson & TopicTablesJson): View {
  return tables?.some(({ state }) => state === 'active') ? h(TableDetails, { name }) : note('Creating the table…');
}

function EnableCard({ topic, altered }: AlterProps): View {
  const may = useMay('topic', topic.name);
  const options = useTableStores();
  const submit = async ({ to }: Values): Promise<string> => {
    if (await change(topic, { table: { to } })) altered();
    return '';
  };
  const help = "The node's table directory, or an engine instance on an object store";
  const field = h('div', { class: 'grid' }, h(Field, { label: 'Store', name: 'to', options, help }));
  return card(
    'This topic is not copied to a table',
    note(
      'An Apache Iceberg table lets DuckDB, Spark and PyIceberg query the topic. It begins with the oldest record that the topic has.',
    ),
    may('alter') && may('read')
      ? h(Form, { action: 'Enable table', submit }, field)
      : note('Enabling it needs the permissions to read and alter the topic.'),
  );
}

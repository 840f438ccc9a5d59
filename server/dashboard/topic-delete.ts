import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { TopicTablesJson } from '../src/features/tables/table-lookup.ts';
import type { TopicJson } from '../src/features/topics/topic-routes.ts';
import type { EffectsJson } from '../src/features/undo/effects.ts';
import { call, url, useOnce } from './api.ts';
import { Confirm } from './confirm.ts';
import { card, hrefOf, note, prose, type View } from './layout.ts';

const EFFECT = 'All messages of the topic are deleted, including archived ones.';
const PROTECTED = 'This topic is protected. To delete it, first set "Protected from deletion" to false, and save.';
const TABLE_KEPT = ' Its table is kept, and catches up first unless it is stopped or failing.';
const TABLE_DROPPED = ' Its table is deleted too, with all its files.';

export function DeleteTopic({ topic }: { readonly topic: TopicJson & TopicTablesJson }): View {
  const { name, tables, settings } = topic;
  const [dropsTable, setDropsTable] = useState(false);
  if (settings.protected === true) return card('Delete this topic', note(PROTECTED));
  const run = async (): Promise<void> => {
    // the question names retried dead letters among the effects
    await call('DELETE', url(['topics', name], { dropTable: dropsTable ? 'true' : undefined, dropRetried: 'true' }));
    location.hash = hrefOf('topics');
  };
  const effect = [EFFECT, tables && (dropsTable ? TABLE_DROPPED : TABLE_KEPT)];
  const checkbox = h('input', { type: 'checkbox', checked: dropsTable, onChange: () => setDropsTable(!dropsTable) });
  return card(
    'Delete this topic',
    note(effect),
    tables && h('p', null, h('label', null, checkbox, ' Also drop its table')),
    h(Confirm, { action: 'Delete', name, run }, effect, ' ', h(Effects, { name })),
  );
}

function Effects({ name }: { readonly name: string }): View {
  const { data, error } = useOnce<EffectsJson>('POST', url(['topics', name, 'effects']), {});
  return prose(
    data?.lines.join(' ') ?? (error ? 'Could not tell how many, or whether a backup has them.' : 'Counting…'),
  );
}

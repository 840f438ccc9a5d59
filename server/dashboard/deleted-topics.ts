import type { TopicRestore } from '@robustmq/core/internal/snapshot';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { DeletedTopicJson, DeletedTopicsJson } from '../src/features/undo/deleted-topics.ts';
import { call, url, useJson, useOnce } from './api.ts';
import { Field, Form, type Values } from './form.ts';
import { count, size, time } from './format.ts';
import { link, note, prose, table, type View, whenLoaded } from './layout.ts';

const LOSSES: Readonly<Record<DeletedTopicJson['state'], string>> = {
  deleted: 'Deleted',
  removed: 'Records were removed',
  replaced: 'Deleted, and its name was reused',
  snapshot: 'Only a snapshot has it',
};

/** Loads its list only when it is opened, because that reads every snapshot. */
export function DeletedTopics(): View {
  const [isOpen, setOpen] = useState(false);
  const onToggle = ({ target }: Event): void => setOpen(target instanceof HTMLDetailsElement && target.open);
  const title = 'Recently deleted topics';
  return h(
    'section',
    { 'aria-label': title },
    h('details', { onToggle }, h('summary', null, h('b', null, title)), isOpen && h(List, null)),
  );
}

function List(): View {
  return whenLoaded(useOnce<DeletedTopicsJson>('GET', url(['deleted-topics'])), ({ topics, problem }) => [
    problem && note(`The snapshots could not be searched: ${problem}`, 'bad'),
    table(
      topics,
      {
        Topic: ({ name }) => name,
        Loss: ({ state }) => LOSSES[state],
        Since: ({ at }) => time(Date.parse(at)),
        Records: ({ records, goneRecords: gone }) =>
          `${records > 0 ? 'up to ' : ''}${count(records)}${gone > 0 ? ` (${count(gone)} erased or expired)` : ''}`,
        Restore: (one) => (one.records > 0 || one.goneRecords === 0 ? h(Restore, one) : 'No record is left'),
      },
      'Nothing to restore.',
      ({ id }) => id,
    ),
  ]);
}

function Restore({ name, id, state, at, isReplaced }: DeletedTopicJson): View {
  const [started, setStarted] = useState<string>();
  const source = state === 'snapshot' ? { topic: name, at } : { topic: state === 'replaced' ? id : name };
  const submit = async ({ as = '' }: Values): Promise<string> => {
    setStarted((await call<TopicRestore>('POST', url(['topic-restores']), { ...source, as: as.trim() })).name);
    return '';
  };
  if (started !== undefined) return h(Progress, { name: started });
  const field = h(Field, { label: 'Restore as', name: 'as', initial: isReplaced ? `${name}-restored` : name });
  return h(Form, { action: 'Restore', submit }, field);
}

function Progress({ name }: { readonly name: string }): View {
  return whenLoaded(useJson<TopicRestore>(url(['topic-restores', name])), (restore) => {
    const { state, records, copiedBytes, bytes, notes, error } = restore;
    if (state === 'failed') return note(`Not restored: ${error?.message}`, 'bad');
    if (state !== 'done')
      return note(prose(`Restoring: ${size(copiedBytes)} of ${size(bytes)}. ${error?.message ?? ''}`));
    return [
      note([`Restored up to ${count(records)} records as `, link(name, 'topics', name)], 'good'),
      notes.map((one) => note(prose(one))),
    ];
  });
}

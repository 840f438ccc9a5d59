import type { QueueKey } from '@robustmq/core';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { BacklogJson, PeekJson } from '../src/features/queues/backlog-routes.ts';
import type { EffectsJson } from '../src/features/undo/effects.ts';
import { call, url, useJson, useOnce } from './api.ts';
import { Confirm } from './confirm.ts';
import { Form } from './form.ts';
import { count, duration, size, time } from './format.ts';
import { card, figures, link, note, row, table, type View, whenLoaded } from './layout.ts';
import { PeekedMessage } from './peeked-message.ts';
import { consumersText, kindText, readyText } from './queues.ts';

const PEEK_COUNT = 20;
const TOTALS = [
  ['Published', 'published'],
  ['Delivered', 'delivered'],
  ['Redelivered', 'redelivered'],
  ['Acknowledged', 'acknowledged'],
  ['Dead letters', 'deadLettered'],
  ['Dropped', 'dropped'],
] as const;

export function Queue({ queue: key }: { readonly queue: QueueKey }): View {
  const [purges, setPurges] = useState<readonly number[]>([]);
  const loaded = useJson<BacklogJson>(url(['backlogs', 'queue'], { ...key }), purges.length);
  const purge = async (): Promise<void> => {
    const { purged } = await call<{ purged: number }>('POST', url(['backlogs', 'purge']), key);
    setPurges([...purges, purged]);
  };
  const content = whenLoaded(loaded, (queue) => [
    note(about(queue)),
    card(
      'Backlog',
      figures({
        Ready: readyText(queue),
        Unacknowledged: count(queue.unacknowledged),
        ...(Boolean(queue.held) && { Held: count(queue.held) }),
        Consumers: consumersText(queue),
        'Oldest message': duration(queue.oldestAgeMs),
      }),
      queue.actions.includes('purge') &&
        row(
          h(Confirm, { action: 'Purge', name: key.name, run: purge }, h(PurgeWarning, { queue: key })),
          h('p', { class: 'good', role: 'status' }, purges.length > 0 && `Messages purged: ${count(purges.at(-1))}.`),
        ),
    ),
    card(
      'Traffic',
      traffic(queue),
      note('Counts, except for published messages, restart when the queue moves or its node restarts.'),
    ),
    queue.actions.includes('peek') && h(Peek, { key: purges.length, queue: key }),
  ]);
  return [h('h1', null, key.name), content];
}

function about(queue: BacklogJson): View {
  const topics = queue.topics.map((topic) => [' · topic ', link(topic, 'topics', topic)]);
  return [`${kindText(queue)} · served by node ${queue.node}`, topics];
}

function PurgeWarning({ queue }: { readonly queue: QueueKey }): View {
  const body = { ...queue, validateOnly: true };
  const { data, error } = useOnce<{ effects: EffectsJson }>('POST', url(['backlogs', 'purge']), body);
  const effects = data?.effects.lines.join(' ') ?? (error ? 'Could not tell how many messages go.' : 'Counting…');
  return `Ready messages leave the queue without dead letters. Those that consumers hold stay. ${effects}`;
}

function traffic({ totals, rates }: BacklogJson): View {
  const perSecond: Readonly<Record<string, number | undefined>> = rates ?? {};
  const figure = (name: keyof typeof totals): View => [
    count(totals[name]),
    perSecond[name] !== undefined && h('small', { class: 'muted' }, `${count(perSecond[name])}/s`),
  ];
  return figures(Object.fromEntries(TOTALS.map(([title, name]) => [title, figure(name)])));
}

function Peek({ queue }: { readonly queue: QueueKey }): View {
  const [messages, setMessages] = useState<PeekJson['messages']>();
  const submit = async (): Promise<string> => {
    setMessages((await call<PeekJson>('GET', url(['backlogs', 'messages'], { ...queue, limit: PEEK_COUNT }))).messages);
    return '';
  };
  return card(
    'Next messages',
    note(`Shows the first ${PEEK_COUNT} ready messages. They stay in the queue, and do not count as delivered.`),
    h(Form, { action: 'Peek', submit }),
    messages &&
      table(
        messages,
        {
          'Time (UTC)': ({ timestamp }) => time(timestamp),
          Message: (message) => h(PeekedMessage, { message }),
          '#Size': ({ bytes }) => size(bytes),
          '#Deliveries': ({ deliveries }) => count(deliveries),
        },
        'No message is ready.',
      ),
  );
}

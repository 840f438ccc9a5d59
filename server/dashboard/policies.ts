import { h } from 'preact';
import { useState } from 'preact/hooks';
import { call, useJson } from './api.ts';
import { Confirm } from './confirm.ts';
import { Field, Form, type Values } from './form.ts';
import { card, note, pager, row, table, type View, whenLoaded } from './layout.ts';
import { managementUrl, PAGE_SIZE, type Paged, pageFrom, type Table, tableText } from './management.ts';
import { useMay } from './permissions.ts';

interface PolicyJson {
  readonly name: string;
  readonly pattern: string;
  readonly 'apply-to': string;
  readonly priority: number;
  readonly definition: Table;
  readonly unapplied_keys?: readonly string[];
}

interface ListProps {
  readonly vhost: string;
  readonly kind: 'policies' | 'operator-policies';
  readonly mayAlter: boolean;
}

const APPLY_TO = ['all', 'queues', 'exchanges', 'classic_queues', 'quorum_queues', 'streams'];
const EMPTY =
  'No policies. A policy sets limits, a TTL, dead-lettering or an alternate exchange for all queues and exchanges whose names match a pattern.';

export function Policies({ vhost }: { readonly vhost: string }): View {
  const may = useMay();
  const kinds = may('describe-configs') ? (['policies', 'operator-policies'] as const) : [];
  return kinds.map((kind) => h(PolicyList, { vhost, kind, mayAlter: may('alter') }));
}

/** Operator policies are shown only if there are any. */
function PolicyList({ vhost, kind, mayAlter }: ListProps): View {
  const [skip, setSkip] = useState(0);
  const [version, setVersion] = useState(0);
  const loaded = useJson<Paged<PolicyJson>>(managementUrl([kind, vhost], pageFrom(skip)), version);
  const change = async (method: string, name: string, body?: object): Promise<void> => {
    await call(method, managementUrl([kind, vhost, name]), body);
    setVersion((before) => before + 1);
  };
  if (kind === 'operator-policies' && !loaded.data?.filtered_count) return null;
  const remove = ({ name }: PolicyJson): View =>
    h(
      Confirm,
      { action: 'Delete', name, run: () => change('DELETE', name) },
      'Its queues and exchanges lose these settings at once, or get those of the next matching policy.',
    );
  const list = whenLoaded(loaded, ({ items, filtered_count: total }) => [
    table<PolicyJson>(
      items,
      {
        Policy: ({ name }) => name,
        Pattern: ({ pattern }) => h('code', null, pattern),
        'Applies to': (policy) => policy['apply-to'],
        '#Priority': ({ priority }) => priority,
        Definition: ({ definition, unapplied_keys: keys }) => [
          tableText(definition),
          keys && note(`No effect here: ${keys.join(', ')}`, 'warn'),
        ],
        ...(mayAlter && { '': remove }),
      },
      EMPTY,
      ({ name }) => name,
    ),
    pager(skip, PAGE_SIZE, total, setSkip),
  ]);
  if (kind === 'operator-policies') return card('Operator policies', list);
  return card('Policies', list, mayAlter && policyForm((name, body) => change('PUT', name, body)));
}

function policyForm(put: (name: string, body: object) => Promise<void>): View {
  const submit = async ({ name = '', pattern, applyTo, priority, definition = '' }: Values): Promise<string> => {
    await put(name, {
      pattern,
      'apply-to': applyTo,
      priority: Number(priority),
      definition: parseDefinition(definition),
    });
    return `The policy ${name} is in effect.`;
  };
  const fields = [
    row(
      h(Field, { label: 'Name', name: 'name', required: true }),
      h(Field, { label: 'Pattern', name: 'pattern', placeholder: '^orders', required: true }),
      h(Field, { label: 'Applies to', name: 'applyTo', options: APPLY_TO }),
      h(Field, { label: 'Priority', name: 'priority', initial: '0' }),
    ),
    h(Field, {
      label: 'Definition',
      name: 'definition',
      rows: 3,
      required: true,
      placeholder: '{"max-length": 100000, "dead-letter-exchange": "failed"}',
      help: 'A TTL or length limit also applies to the messages that are already waiting.',
    }),
  ];
  return h(
    'details',
    null,
    h('summary', null, 'Add or replace a policy'),
    h(Form, { action: 'Set policy', submit }, fields),
  );
}

function parseDefinition(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new Error('The definition must be JSON, such as {"max-length": 1000}');
  }
}

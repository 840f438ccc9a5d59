import { h } from 'preact';
import { useState } from 'preact/hooks';
import { Field } from './form.ts';
import { prose, row, type View } from './layout.ts';

interface TierEditorProps {
  readonly name: string;
  readonly label: string;
  readonly help: string;
  /** The topic's own list as JSON, or empty. */
  readonly initial: string;
  /** The list of the rule or default as JSON, or empty if it is unknown because the topic overrides it. */
  readonly inherited: string;
  readonly engines: readonly string[];
}

type Tier = Readonly<Record<'to' | 'after', string>>;

/** Edits `archive.tiers`. The form gets the list as JSON, or an empty text while the list is inherited. */
export function TierEditor({ name, label, help, initial, inherited, engines }: TierEditorProps): View {
  const [own, setOwn] = useState(initial);
  const tiers: Tier[] = JSON.parse(own || inherited || '[]');
  const set = (list: readonly Tier[]): void => setOwn(JSON.stringify(list) === inherited ? '' : JSON.stringify(list));
  const button = (text: string, onClick: () => void): View => h('button', { type: 'button', onClick }, text);
  // tier 1 is `archive.to`
  const rows = tiers.map(({ to, after }, at) => {
    const edit = (change: Partial<Tier>): void => set(tiers.with(at, { to, after, ...change }));
    const options = [...new Set([to, ...engines])].sort();
    return h(
      'div',
      { class: 'row', role: 'group', 'aria-label': `Tier ${at + 2}` },
      h(Field, { label: 'Move to', value: to, options, required: true, changed: (to) => edit({ to }) }),
      h(Field, { label: 'After', value: after, required: true, changed: (after) => edit({ after }) }),
      button(`Remove tier ${at + 2}`, () => set(tiers.toSpliced(at, 1))),
    );
  });
  const add = button('Add a tier', () => set([...tiers, { to: '', after: '' }]));
  return h(
    'div',
    { class: 'tiers' },
    h('b', null, label),
    h('small', null, prose(help)),
    h('input', { type: 'hidden', name, value: own }),
    rows,
    row(add, own ? button('Use the rule or default', () => setOwn('')) : h('small', null, 'By rule or default')),
  );
}

import { h } from 'preact';
import { Field } from './form.ts';
import { prose, row, type View } from './layout.ts';

interface TierEditorProps {
  readonly label: string;
  readonly help: string;
  /** The topic's own list as JSON, or empty. */
  readonly value: string;
  /** The list of the rule or default as JSON, or empty if it is unknown because the topic overrides it. */
  readonly inherited: string;
  readonly engines: readonly string[];
  changed(value: string): void;
}

type Tier = Readonly<Record<'to' | 'after', string>>;

/** Edits `archive.tiers`. The value is empty while the list is inherited. */
export function TierEditor({ label, help, value, inherited, engines, changed }: TierEditorProps): View {
  const tiers: Tier[] = JSON.parse(value || inherited || '[]');
  const set = (list: readonly Tier[]): void => changed(JSON.stringify(list) === inherited ? '' : JSON.stringify(list));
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
    rows,
    row(add, value ? button('Use the rule or default', () => changed('')) : h('small', null, 'By rule or default')),
  );
}

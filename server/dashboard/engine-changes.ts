import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { TemplateJson } from '../src/features/engines/templates.ts';
import { call, url } from './api.ts';
import { Confirm } from './confirm.ts';
import { Field, Form, type Values } from './form.ts';
import { foldedCard, note, row, type View } from './layout.ts';

/** The settings that the form offers, if the template leaves them open. */
const LABELS: Readonly<Record<string, string>> = {
  bucket: 'Bucket',
  container: 'Container',
  prefix: 'Prefix',
  storageClass: 'Storage class',
  accessTier: 'Access tier',
};

interface ChangeProps {
  changed(): void;
}

export function AddEngine({ templates, changed }: ChangeProps & { readonly templates: readonly TemplateJson[] }): View {
  const [chosen, choose] = useState('');
  const template = templates.find(({ name }) => name === chosen) ?? templates[0];
  if (template === undefined)
    return foldedCard(
      'Add an instance',
      note('An instance is made from a template. Add one to the configuration of each node, and send it SIGHUP:'),
      h('pre', null, 'engineTemplates:\n  disk: { use: local-file, dir: /mnt/disk }'),
    );
  const submit = async ({ name, ...values }: Values): Promise<string> => {
    const settings = Object.fromEntries(Object.entries(values).filter(([, value]) => value !== ''));
    await call('POST', url(['added-engines']), { name, use: template.use, template: template.name, settings });
    changed();
    return `Added ${name}.`;
  };
  const options = templates.map(({ name }) => name);
  const fields = row(
    h(Field, { label: 'Name', name: 'name', required: true }),
    h(Field, { key: options.join(), label: 'Template', options, initial: template.name, changed: choose }),
    template.settings.map((name) => LABELS[name] && h(Field, { key: name, label: LABELS[name], name })),
  );
  return foldedCard(
    'Add an instance',
    note(`The template ${template.name} uses the engine ${template.use}. Every node checks the instance first.`),
    h(Form, { action: 'Add instance', submit }, fields),
  );
}

export function RemoveEngine({ name, changed }: ChangeProps & { readonly name: string }): View {
  return h(
    Confirm,
    { action: 'Remove', name, run: () => call('DELETE', url(['added-engines', name])).then(changed) },
    'Records of deleted topics are erased from its store, and all nodes close it. This is refused while a topic uses it.',
  );
}

/**
 * Forms to create and alter a topic. They are generated from the node's schema, so they list every setting with its
 * description.
 */
import type { JsonSchema } from '@robustmq/core';
import { h } from 'preact';
import { useContext, useRef } from 'preact/hooks';
import type { EnginesJson } from '../src/features/cost/usage-routes.ts';
import type { TopicTablesJson } from '../src/features/tables/table-lookup.ts';
import type { TopicJson, TopicSettingsJson } from '../src/features/topics/topic-routes.ts';
import { call, url, useJson } from './api.ts';
import { Field, Form, type Values } from './form.ts';
import { exact } from './format.ts';
import { card, hrefOf, note, row, table, type View, whenLoaded } from './layout.ts';
import { LiveContext } from './live.ts';
import { usePermissions } from './permissions.ts';
import { type Edits, useEdits } from './setting-edits.ts';
import { SETTING_GROUPS } from './setting-groups.ts';
import { TierEditor } from './tier-editor.ts';
import { type Changed, change, plainText, WITH_WARNINGS, warningsOf } from './topic-change.ts';
import { DeleteTopic } from './topic-delete.ts';

export interface AlterProps {
  readonly topic: TopicJson & TopicTablesJson;
  altered(): void;
}

interface Setting {
  /** For example `retention.ms`. */
  readonly path: string;
  readonly group: string;
  readonly label: string;
  readonly schema: JsonSchema;
  /** The effective value. */
  readonly text: string;
  /** The value if the topic itself sets it, otherwise empty. */
  readonly own: string;
  readonly origin: string;
}

export function NewTopic({ name: initial }: { readonly name: string }): View {
  const permissions = usePermissions('topic', initial);
  const loaded = useJson<TopicSettingsJson>(url(['topic-settings']));
  const all = loaded.data ? settingsIn(loaded.data.schema, loaded.data.defaults, {}) : [];
  const edits = useEdits(all);
  const form = whenLoaded(loaded, () => {
    const submit = async ({ name = '' }: Values): Promise<string> => {
      const settings = overridesOf(
        all.filter(({ path }) => edits.texts[path]?.trim()),
        edits.texts,
      );
      const created = await call<Changed>('POST', url(['topics'], WITH_WARNINGS), {
        name: name.trim(),
        settings,
      }).catch((error) => withLabels(all, error));
      if (created.warnings !== undefined) alert(plainText(`Created.${warningsOf(created)}`));
      location.hash = hrefOf('topics', created.name);
      return 'Created.';
    };
    const name = h(Field, { label: 'Name', name: 'name', initial, required: true, help: 'Letters, digits, and . _ -' });
    return h(Form, { action: 'Create', submit }, row(name), h(Fields, { all, edits }));
  });
  const refusal = note('You may not create this topic. Ask an operator for the permission.');
  const content = permissions?.operations.includes('create') ? form : permissions && refusal;
  return [h('h1', null, 'New topic'), content && h('section', null, content)];
}

export function TopicSettings({ topic, altered }: AlterProps): View {
  const operations = usePermissions('topic', topic.name)?.operations;
  const loaded = useJson<TopicSettingsJson>(url(['topic-settings']));
  // the answer to a save stands in for the topic until it is loaded again
  const shown = useRef<{ readonly topic: TopicJson; saved?: TopicJson }>({ topic });
  if (shown.current.topic !== topic) shown.current = { topic };
  const { settings, origins } = shown.current.saved ?? topic;
  const all = loaded.data ? settingsIn(loaded.data.schema, settings, origins) : [];
  const edits = useEdits(all);
  const form = whenLoaded(loaded, () => {
    if (operations === undefined) return note('Loading…');
    if (!operations.includes('alter'))
      return grouped(all, (settings) =>
        table(settings, {
          Setting: ({ label, path }) => [label, ' ', h('code', null, path)],
          Value: valueText,
          'Set by': ({ origin }) => origin,
        }),
      );
    const submit = async (): Promise<string> => {
      // send only the edited fields: someone else may have changed the others in the meantime
      const edited = all.filter(({ path }) => path in edits.texts);
      const changed =
        edited.length === 0
          ? undefined
          : await change(topic, overridesOf(edited, edits.texts)).catch((error) => withLabels(all, error));
      if (changed === undefined) return 'Nothing was changed.';
      shown.current.saved = changed;
      edits.saved(edits.texts);
      altered();
      return `Saved.${warningsOf(changed)}`;
    };
    const dropped = `Changed on the node while you were editing, so your edit was dropped: ${edits.overtaken.join(', ')}.`;
    const notice = edits.overtaken.length > 0 && h('p', { role: 'alert' }, dropped);
    return h(Form, { action: 'Save', submit }, h(Fields, { all, edits }), notice);
  });
  return [card('Settings', form), !topic.internal && operations?.includes('delete') && h(DeleteTopic, { topic })];
}

export function writesTable({ settings }: TopicJson): boolean {
  return settings.table !== undefined && settings.table.to !== 'none';
}

/** The choices for `table.to`. */
export function useTableStores(): string[] {
  const engines = useJson<EnginesJson>(url(['engines'])).data?.engines ?? [];
  return ['directory', ...engines.filter(({ canStoreTables }) => canStoreTables).map(({ instance }) => instance)];
}

function Fields({ all, edits }: { readonly all: readonly Setting[]; readonly edits: Edits }): View {
  const engines = useContext(LiveContext).status?.engines.map(({ instance }) => instance) ?? [];
  const choices: Record<string, string[]> = {
    engine: engines,
    protected: ['true', 'false'],
    'archive.to': ['none', ...engines],
    'table.to': ['none', ...useTableStores()],
  };
  const field = (setting: Setting): View => {
    const { path, label, schema, text, own, origin } = setting;
    // a description explains special values as `; never: keep all`
    const help = `${schema.description}`.replace(/(^|; )([\w%,]+): /g, '$1`$2`: ');
    const changed = (value: string): void => edits.change(setting, value);
    const common = { label, name: path, help: `\`${path}\` ${help}`, value: edits.texts[path] ?? own, changed };
    if (path === 'archive.tiers') return h(TierEditor, { ...common, engines, inherited: own ? '' : text || '[]' });
    const options = choices[path] ?? (Array.isArray(schema.enum) ? schema.enum.filter(Boolean) : undefined);
    const placeholder = own ? 'by rule or default' : `${valueText(setting)} (${origin})`;
    return h(Field, { ...common, placeholder, options: options && [...new Set(['', ...options, own])] });
  };
  return [
    note(
      'An empty field takes its value from the first matching rule, or the default. Write durations as 10m or 7d, sizes as 64MiB.',
    ),
    grouped(all, (settings) => h('div', { class: 'grid' }, settings.map(field))),
  ];
}

function grouped(all: readonly Setting[], show: (settings: readonly Setting[]) => View): View {
  const order = Object.values(SETTING_GROUPS).flatMap(Object.keys);
  const sorted = all.toSorted((a, b) => order.indexOf(a.path) - order.indexOf(b.path));
  return [...new Set(sorted.map(({ group }) => group))].map((title) =>
    h('fieldset', null, h('legend', null, title), show(sorted.filter(({ group }) => group === title))),
  );
}

function valueText({ path, text }: Setting): string {
  const tiers: Values[] | undefined = path === 'archive.tiers' ? JSON.parse(text || '[]') : undefined;
  return (tiers?.map(({ to, after }) => `${to} after ${after}`).join(', ') ?? text) || 'not set';
}

function settingsIn(parent: JsonSchema, values: object, origins: Values, prefix = ''): Setting[] {
  return Object.entries(parent.properties ?? {}).flatMap(([name, schema]) => {
    const [path, value] = [prefix + name, Reflect.get(values, name) ?? ''];
    if (schema.properties) return settingsIn(schema, value || {}, origins, `${path}.`);
    const [group = 'Other', labels] = Object.entries(SETTING_GROUPS).find(([, labels]) => path in labels) ?? [];
    const shown = Array.isArray(value) ? value.map(({ to, after }) => ({ to, after: exact('ms', after) })) : value;
    const plain = typeof shown === 'object' ? JSON.stringify(shown) : `${shown}`;
    const text = schema.unit && typeof value === 'number' ? exact(schema.unit, value) : plain;
    const origin = origins[path] ?? 'default';
    return { path, group, label: labels?.[path] ?? path, schema, text, origin, own: origin === 'topic' ? text : '' };
  });
}

function overridesOf(settings: readonly Setting[], values: Values): object {
  const overrides: Record<string, unknown> = {};
  for (const { path, schema } of settings) {
    const [group = '', name] = path.split('.');
    const value = parseField(values[path]?.trim() ?? '', schema);
    overrides[group] = name === undefined ? value : Object.assign({ [name]: value }, overrides[group]);
  }
  return overrides;
}

/** Names each setting in the node's refusal as the form does. */
function withLabels(all: readonly Setting[], error: Error): never {
  for (const { path, label } of all) error.message = error.message.replaceAll(`settings.${path}: `, `${label}: `);
  throw error;
}

/** Converts a field's text without validating it: the node parses units and reports invalid values. */
function parseField(text: string, { type, unit }: JsonSchema): unknown {
  if (text === '') return null;
  try {
    return unit || `${type}`.includes('string') ? text : JSON.parse(text);
  } catch {
    return text;
  }
}

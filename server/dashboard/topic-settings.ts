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
import type { EffectsJson } from '../src/features/undo/effects.ts';
import { call, url, useJson } from './api.ts';
import { Field, Form, type Values } from './form.ts';
import { exact } from './format.ts';
import { card, hrefOf, note, row, table, type View, whenLoaded } from './layout.ts';
import { LiveContext } from './live.ts';
import { usePermissions } from './permissions.ts';
import { DeleteTopic } from './topic-delete.ts';

export interface AlterProps {
  readonly topic: TopicJson & TopicTablesJson;
  altered(): void;
}

interface Setting {
  /** For example `retention.ms`. */
  readonly path: string;
  readonly schema: JsonSchema;
  /** The effective value. */
  readonly text: string;
  /** The value if the topic itself sets it, otherwise empty. */
  readonly own: string;
  readonly origin: string;
}

export function NewTopic({ name: initial }: { readonly name: string }): View {
  const permissions = usePermissions('topic', initial);
  const form = whenLoaded(useJson<TopicSettingsJson>(url(['topic-settings'])), ({ schema, defaults }) => {
    const all = settingsIn(schema, defaults, {});
    const submit = async ({ name = '', ...values }: Values): Promise<string> => {
      const settings = overridesOf(
        all.filter(({ path }) => values[path]?.trim()),
        values,
      );
      location.hash = hrefOf(
        'topics',
        (await call<TopicJson>('POST', url(['topics']), { name: name.trim(), settings })).name,
      );
      return 'Created.';
    };
    const name = h(Field, { label: 'Name', name: 'name', initial, required: true, help: 'Letters, digits, and . _ -' });
    return h(Form, { action: 'Create', submit }, row(name), h(Fields, { all }));
  });
  const refusal = note('You may not create this topic. Ask an operator for the permission.');
  const content = permissions?.operations.includes('create') ? form : permissions && refusal;
  return [h('h1', null, 'New topic'), content && h('section', null, content)];
}

export function TopicSettings({ topic, altered }: AlterProps): View {
  const operations = usePermissions('topic', topic.name)?.operations;
  // send only the edited fields: someone else may have changed the others in the meantime
  const saved = useRef<Values>(null);
  const form = whenLoaded(useJson<TopicSettingsJson>(url(['topic-settings'])), ({ schema }) => {
    const all = settingsIn(schema, topic.settings, topic.origins);
    if (operations === undefined) return note('Loading…');
    if (!operations.includes('alter'))
      return table(all, { Setting: ({ path }) => path, Value: ({ text }) => text, 'Set by': ({ origin }) => origin });
    saved.current ??= Object.fromEntries(all.map(({ path, own }) => [path, own]));
    const submit = async (values: Values): Promise<string> => {
      const edited = all.filter(({ path }) => values[path] !== saved.current?.[path]);
      const warnings = edited.length === 0 ? undefined : await alter({ topic, altered }, overridesOf(edited, values));
      if (warnings === undefined) return 'Nothing was changed.';
      saved.current = values;
      return `Saved.${warnings}`;
    };
    return h(Form, { action: 'Save', submit }, h(Fields, { all }));
  });
  return [card('Settings', form), !topic.internal && operations?.includes('delete') && h(DeleteTopic, { topic })];
}

/** @returns the warnings as text, or `undefined` if the user declines to lose records or durability */
export async function alter({ topic, altered }: AlterProps, settings: object): Promise<string | undefined> {
  const address = url(['topics', topic.name]);
  // the change itself reports invalid settings
  const effects = await call<EffectsJson>('POST', url(['topics', topic.name, 'effects']), { settings }).catch(() => {});
  if (effects?.backup !== undefined && !confirm(`${effects.lines.join('\n')}\n\nChange the settings?`))
    return undefined;
  let answer: { readonly warnings?: readonly string[] };
  try {
    answer = await call('PATCH', address, { settings });
  } catch (error) {
    if (!(error instanceof Error) || error.name !== 'WEAKER_DURABILITY') throw error;
    if (!confirm(`${error.message}\n\nAllow weaker durability?`)) return undefined;
    answer = await call('PATCH', address, { settings, allowWeakerDurability: true });
  }
  altered();
  return (answer.warnings ?? []).map((warning) => ` Warning: ${warning}.`).join('');
}

export function writesTable({ settings }: TopicJson): boolean {
  return settings.table !== undefined && settings.table.to !== 'none';
}

/** The choices for `table.to`. */
export function useTableStores(): string[] {
  const engines = useJson<EnginesJson>(url(['engines'])).data?.engines ?? [];
  return ['directory', ...engines.filter(({ canStoreTables }) => canStoreTables).map(({ instance }) => instance)];
}

function Fields({ all }: { readonly all: readonly Setting[] }): View {
  const engines = useContext(LiveContext).status?.engines.map(({ instance }) => instance) ?? [];
  const choices: Record<string, string[]> = {
    engine: engines,
    'archive.to': ['none', ...engines],
    'table.to': ['none', ...useTableStores()],
  };
  const fields = all.map(({ path, schema, text, own, origin }) => {
    const options = choices[path] ?? (Array.isArray(schema.enum) ? schema.enum.filter(Boolean) : undefined);
    return h(Field, {
      label: path,
      name: path,
      help: `${schema.description}`,
      initial: own,
      placeholder: own ? 'by rule or default' : `${text} (${origin})`,
      options: options && [...new Set(['', ...options, own])],
    });
  });
  return [
    note(
      'An empty field takes its value from the first matching rule, or the default. Write durations as 10m or 7d, sizes as 64MiB.',
    ),
    h('div', { class: 'grid' }, fields),
  ];
}

function settingsIn(group: JsonSchema, values: object, origins: Values, prefix = ''): Setting[] {
  return Object.entries(group.properties ?? {}).flatMap(([name, schema]) => {
    const [path, value] = [prefix + name, Reflect.get(values, name) ?? ''];
    if (schema.properties) return settingsIn(schema, value || {}, origins, `${path}.`);
    const plain = typeof value === 'object' ? JSON.stringify(value) : `${value}`;
    const text = schema.unit && typeof value === 'number' ? exact(schema.unit, value) : plain;
    const origin = origins[path] ?? 'default';
    return { path, schema, text, origin, own: origin === 'topic' ? text : '' };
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

/** Converts a field's text without validating it: the node parses units and reports invalid values. */
function parseField(text: string, { type }: JsonSchema): unknown {
  if (text === '') return null;
  try {
    return `${type}`.includes('string') ? text : JSON.parse(text);
  } catch {
    return text;
  }
}

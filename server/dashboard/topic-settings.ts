/**
 * Forms to create and alter a topic. They are generated from the node's schema, so they list every setting with its
 * description.
 */
import type { JsonSchema } from '@robustmq/core';
import { h } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { EnginesJson } from '../src/features/cost/usage-routes.ts';
import type { TopicTablesJson } from '../src/features/tables/table-lookup.ts';
import type { TopicJson, TopicSettingsJson } from '../src/features/topics/topic-routes.ts';
import type { EffectsJson } from '../src/features/undo/effects.ts';
import { call, NodeError, url, useJson } from './api.ts';
import { Field, Form, type Values } from './form.ts';
import { exact } from './format.ts';
import { CODE_SPAN, card, hrefOf, note, row, table, type View, whenLoaded } from './layout.ts';
import { LiveContext } from './live.ts';
import { usePermissions } from './permissions.ts';
import { SETTING_GROUPS } from './setting-groups.ts';
import { TierEditor } from './tier-editor.ts';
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

interface FieldsProps {
  readonly all: readonly Setting[];
  /** What the user has typed, by path. The other fields follow the node. */
  readonly edits: Values;
  setEdits(change: (edits: Values) => Values): void;
}

export function NewTopic({ name: initial }: { readonly name: string }): View {
  const permissions = usePermissions('topic', initial);
  const [edits, setEdits] = useState<Values>({});
  const form = whenLoaded(useJson<TopicSettingsJson>(url(['topic-settings'])), ({ schema, defaults }) => {
    const all = settingsIn(schema, defaults, {});
    const submit = async ({ name = '' }: Values): Promise<string> => {
      const settings = overridesOf(
        all.filter(({ path }) => edits[path]?.trim()),
        edits,
      );
      location.hash = hrefOf(
        'topics',
        (await call<TopicJson>('POST', url(['topics']), { name: name.trim(), settings })).name,
      );
      return 'Created.';
    };
    const name = h(Field, { label: 'Name', name: 'name', initial, required: true, help: 'Letters, digits, and . _ -' });
    return h(Form, { action: 'Create', submit }, row(name), h(Fields, { all, edits, setEdits }));
  });
  const refusal = note('You may not create this topic. Ask an operator for the permission.');
  const content = permissions?.operations.includes('create') ? form : permissions && refusal;
  return [h('h1', null, 'New topic'), content && h('section', null, content)];
}

export function TopicSettings({ topic, altered }: AlterProps): View {
  const operations = usePermissions('topic', topic.name)?.operations;
  const [edits, setEdits] = useState<Values>({});
  // what was saved stands in for the topic's values until they are loaded again
  const shown = useRef<{ readonly topic: TopicJson; saved?: Values }>({ topic });
  if (shown.current.topic !== topic) shown.current = { topic };
  const form = whenLoaded(useJson<TopicSettingsJson>(url(['topic-settings'])), ({ schema }) => {
    const all = settingsIn(schema, topic.settings, topic.origins).map((setting) => ({
      ...setting,
      own: shown.current.saved?.[setting.path] ?? setting.own,
    }));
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
      const edited = all.filter(({ path }) => path in edits);
      const warnings = edited.length === 0 ? undefined : await alter({ topic, altered }, overridesOf(edited, edits));
      if (warnings === undefined) return 'Nothing was changed.';
      shown.current.saved = { ...shown.current.saved, ...edits };
      setEdits((now) => ({ ...now })); // shows the saved values, which ends their edits
      return `Saved.${warnings}`;
    };
    return h(Form, { action: 'Save', submit }, h(Fields, { all, edits, setEdits }));
  });
  return [card('Settings', form), !topic.internal && operations?.includes('delete') && h(DeleteTopic, { topic })];
}

/** @returns the warnings as text, or `undefined` if the user declines to lose records or durability */
export async function alter({ topic, altered }: AlterProps, settings: object): Promise<string | undefined> {
  const address = url(['topics', topic.name]);
  // the change itself reports invalid settings
  const effects = await call<EffectsJson>('POST', url(['topics', topic.name, 'effects']), { settings }).catch(() => {});
  if (effects?.backup !== undefined && !ask(`${effects.lines.join('\n')}\n\nChange the settings?`)) return undefined;
  let answer: { readonly warnings?: readonly string[] };
  try {
    answer = await call('PATCH', address, { settings });
  } catch (error) {
    if (!(error instanceof NodeError) || error.name !== 'WEAKER_DURABILITY') throw error;
    // the hint names the command's flag
    if (!ask(`${error.reason}.\n\nAllow weaker durability?`)) return undefined;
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

/** The browser's dialog cannot show code. */
function ask(question: string): boolean {
  return confirm(question.replace(CODE_SPAN, '"$1"'));
}

function Fields({ all, edits, setEdits }: FieldsProps): View {
  // an edit ends once it equals the node's value, whichever of the two has changed
  useLayoutEffect(() => {
    const ended = all.filter(({ path, own }) => edits[path] === own).map(({ path }) => path);
    if (ended.length > 0)
      setEdits((now) => Object.fromEntries(Object.entries(now).filter(([path]) => !ended.includes(path))));
  });
  const engines = useContext(LiveContext).status?.engines.map(({ instance }) => instance) ?? [];
  const choices: Record<string, string[]> = {
    engine: engines,
    'archive.to': ['none', ...engines],
    'table.to': ['none', ...useTableStores()],
  };
  const field = (setting: Setting): View => {
    const { path, label, schema, text, own, origin } = setting;
    // a description explains special values as `; never: keep all`
    const help = `${schema.description}`.replace(/(^|; )([\w%,]+): /g, '$1`$2`: ');
    const changed = (value: string): void => setEdits((now) => ({ ...now, [path]: value }));
    const common = { label, name: path, help: `\`${path}\` ${help}`, value: edits[path] ?? own, changed };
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
  for (const { path, label, schema } of settings) {
    const [group = '', name] = path.split('.');
    const value = parseField(values[path]?.trim() ?? '', schema);
    for (const duration of Array.isArray(value) ? value.map(({ after }) => after) : schema.unit === 'ms' ? [value] : [])
      requireUnit(label, `${duration}`.trim());
    overrides[group] = name === undefined ? value : Object.assign({ [name]: value }, overrides[group]);
  }
  return overrides;
}

/** The node takes a bare number for milliseconds, where most people mean days. */
function requireUnit(label: string, text: string): void {
  if (Number(text) > 0)
    throw new Error(`${label}: ${text} has no unit. Write ${text}d for days, or ${text}ms for milliseconds`);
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

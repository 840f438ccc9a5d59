/** Building blocks of views. Arguments are always rendered as text, never as markup. */
import { type ComponentChildren, h } from 'preact';
import { useContext } from 'preact/hooks';
import type { Loaded } from './api.ts';
import { count } from './format.ts';
import { LiveContext } from './live.ts';

export type View = ComponentChildren;

export type Tone = 'muted' | 'good' | 'warn' | 'bad';

export const COLORS: readonly string[] = ['#3b7be8', '#d9822b', '#2a9d78', '#a565d6', '#d4527c', '#8a8f3c'];

/** Only at the start of a word, so that a quoted value keeps its backticks. */
export const CODE_SPAN: RegExp = /(?<![^\s(])`([^`]+)`/g;

export function hrefOf(...path: string[]): string {
  return `#/${path.map(encodeURIComponent).join('/')}`;
}

export function link(text: string, ...path: string[]): View {
  return h('a', { href: hrefOf(...path) }, text);
}

/** `pages` maps the last segment of each page's path to its title. */
export function tabs(label: string, pages: Readonly<Record<string, string>>, current: string, ...base: string[]): View {
  const links = Object.entries(pages).map(([name, title]) =>
    h('a', { href: hrefOf(...base, name), 'aria-current': name === current ? 'page' : undefined }, title),
  );
  return h('nav', { 'aria-label': label }, links);
}

export function card(title: string, ...content: View[]): View {
  return h('section', { 'aria-label': title }, h('h2', null, title), ...content);
}

/** A card that shows only its title until the user opens it. */
export function foldedCard(title: string, ...content: View[]): View {
  return h('section', { 'aria-label': title }, h('details', null, h('summary', null, h('b', null, title)), ...content));
}

export function row(...content: View[]): View {
  return h('div', { class: 'row' }, ...content);
}

/** Warnings and errors quote the node, so they are shown as `prose`. */
export function note(text: View, kind: Tone = 'muted'): View {
  return h('p', { class: kind }, typeof text === 'string' && (kind === 'warn' || kind === 'bad') ? prose(text) : text);
}

/** Shows the words that a message of the node puts in backticks as code. Not for users' data. */
export function prose(text: string): View {
  return text.split(CODE_SPAN).map((part, at) => (at % 2 === 0 ? part : h('code', null, part)));
}

/** A state, or another short label. */
export function badge(text: string, kind: Tone = 'muted'): View {
  return h('span', { class: `badge ${kind}` }, text);
}

/** A row of key figures, by their labels. */
export function figures(values: Readonly<Record<string, View>>): View {
  const all = Object.entries(values).map(([label, value]) =>
    h('div', null, h('dt', null, label), h('dd', null, value)),
  );
  return h('dl', { class: 'figures' }, all);
}

export function failure(error: Error | undefined): View {
  return error && h('p', { class: 'bad', role: 'alert' }, prose(error.name === 'Error' ? error.message : `${error}`));
}

export function whenLoaded<T extends object>({ data, error }: Loaded<T>, show: (data: T) => View): View {
  const silent = data && 'silent' in data && note(`Incomplete: data from node ${data.silent} is missing.`, 'warn');
  return [failure(error), silent, data ? show(data) : !error && note('Loading…')];
}

/**
 * A column whose title begins with `#` holds numbers. `empty` is shown if there are no rows. With `keyOf`, an open
 * dialog and the focus stay with their row when a poll moves it.
 */
export function table<T>(
  rows: readonly T[],
  columns: Readonly<Record<string, (row: T) => View>>,
  empty: View = 'None.',
  keyOf?: (row: T) => string | number,
): View {
  if (rows.length === 0) return h('p', { class: 'empty' }, empty);
  const all = Object.entries(columns);
  const style = (title: string): { class: string } => ({ class: title.startsWith('#') ? 'number' : '' });
  const head = all.map(([title]) => h('th', style(title), title.replace('#', '')));
  const cells = (one: T): View =>
    all.map(([title, cell]) => h('td', { ...style(title), 'data-title': title.replace('#', '') }, cell(one)));
  const body = rows.map((one) => h('tr', { key: keyOf?.(one) }, cells(one)));
  const whole = h('table', { class: 'rows' }, h('thead', null, h('tr', null, head)), h('tbody', null, body));
  return h('div', { class: 'scroll' }, whole);
}

export function pager(skip: number, step: number, total: number, go: (skip: number) => void): View {
  if (skip === 0 && total <= step) return null;
  return row(
    h('button', { type: 'button', disabled: skip === 0, onClick: () => go(skip - step) }, 'Previous'),
    h('button', { type: 'button', disabled: skip + step >= total, onClick: () => go(skip + step) }, 'Next'),
    note(`${count(skip + 1)} to ${count(Math.min(total, skip + step))} of ${count(total)}`),
  );
}

/** An engine instance has the same color everywhere. */
export function useEngineColor(): (instance: string) => string {
  const names = useContext(LiveContext).status?.engines.map(({ instance }) => instance) ?? [];
  return (instance) => COLORS[names.indexOf(instance) % COLORS.length] ?? 'gray';
}

export function EngineName({ instance, more }: { readonly instance: string; readonly more?: string }): View {
  const background = useEngineColor()(instance);
  return h('span', { class: 'engine' }, h('i', { style: { background } }), instance, more && ` ${more}`);
}

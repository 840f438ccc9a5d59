/** What the user has typed into a form of settings, whose other fields follow the node. */
import { useLayoutEffect, useState } from 'preact/hooks';
import type { Values } from './form.ts';

interface Editable {
  readonly path: string;
  readonly label: string;
  /** The node's value. */
  readonly own: string;
}

export interface Edits {
  /** By path. */
  readonly texts: Values;
  /** The labels of the fields whose edits were dropped since the last save. */
  readonly overtaken: readonly string[];
  change(setting: Editable, text: string): void;
  /** Ends the edits that still have these texts. */
  saved(texts: Values): void;
}

interface State {
  /** `from` is the node's value when the edit began. */
  readonly edits: readonly { readonly path: string; readonly text: string; readonly from: string }[];
  readonly overtaken: readonly string[];
}

/** An edit ends when the node's value changes, so that saving it never undoes what the user has not seen. */
export function useEdits(all: readonly Editable[]): Edits {
  const [{ edits, overtaken }, setState] = useState<State>({ edits: [], overtaken: [] });
  useLayoutEffect(() => {
    const changed = all.filter(({ path, own }) => edits.some((edit) => edit.path === path && edit.from !== own));
    if (changed.length === 0) return;
    setState((now) => ({
      edits: now.edits.filter((edit) => !changed.some(({ path }) => path === edit.path)),
      overtaken: [...new Set([...now.overtaken, ...changed.map(({ label }) => label)])],
    }));
  });
  return {
    texts: Object.fromEntries(edits.map(({ path, text }) => [path, text])),
    overtaken,
    change: ({ path, own }, text) =>
      setState((now) => ({
        ...now,
        edits: [
          ...now.edits.filter((edit) => edit.path !== path),
          ...(text === own ? [] : [{ path, text, from: own }]),
        ],
      })),
    saved: (texts) =>
      setState((now) => ({ edits: now.edits.filter(({ path, text }) => texts[path] !== text), overtaken: [] })),
  };
}

import { h } from 'preact';
import { useState } from 'preact/hooks';
import { note, row, type View } from './layout.ts';

export interface Cursor {
  /** Where the current page begins. Undefined on the first page. */
  readonly after: string | undefined;
  /** The buttons. `next` is where the following page begins, if there is one. */
  pager(next: string | undefined): View;
}

/** Pages through a listing whose length is unknown. Returns to the first page when `selection` changes. */
export function useCursor(selection = ''): Cursor {
  const [visited, setVisited] = useState({ selection, starts: [] as readonly string[] });
  const starts = visited.selection === selection ? visited.starts : [];
  const after = starts.at(-1);
  const button = (text: string, to: readonly string[] | undefined): View =>
    h('button', { type: 'button', disabled: !to, onClick: () => to && setVisited({ selection, starts: to }) }, text);
  return {
    after,
    pager: (next) =>
      (after !== undefined || next !== undefined) &&
      row(
        button('Previous', after === undefined ? undefined : starts.slice(0, -1)),
        // until the new page has arrived, `next` is still that of the page before
        button('Next', next === undefined ? undefined : next === after ? starts : [...starts, next]),
        note(`Page ${starts.length + 1}`),
      ),
  };
}

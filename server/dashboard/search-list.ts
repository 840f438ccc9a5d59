import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Query, url, useJson } from './api.ts';
import { Field } from './form.ts';
import { hrefOf, pager, type View, whenLoaded } from './layout.ts';

const PAGE_SIZE = 50;

export interface ListProps {
  readonly initialSearch?: string | undefined;
}

interface ListOptions extends ListProps {
  /** The plural of what is listed. */
  readonly noun: string;
  /** A route that takes `search`, `skip` and `limit`, and returns `total`. */
  readonly route: readonly string[];
  readonly query?: (search: string) => Query;
  /** The path of the view, if its URL is to end with the search. */
  readonly path?: readonly string[];
}

interface SearchList<T> {
  readonly search: string;
  readonly searchField: View;
  /** @returns the message for an empty table: `text`, unless a search is the reason */
  empty(text: View): View;
  /** Renders the current page, with the buttons for the others. */
  show(page: (data: T) => View): View;
  reload(): void;
}

/** A list that the node searches and pages. */
export function useSearchList<T extends { readonly total?: number }>(options: ListOptions): SearchList<T> {
  const { noun, route, query, initialSearch = '', path } = options;
  const [{ search, skip }, setPlace] = useState({ search: initialSearch, skip: 0 });
  const [version, setVersion] = useState(0);
  const loaded = useJson<T>(url(route, { ...query?.(search), search, skip, limit: PAGE_SIZE }), version);
  const total = loaded.data?.total ?? 0;
  const go = (to: number): void => setPlace({ search, skip: Math.max(0, to) });
  useEffect(() => {
    // the last rows of the last page have been deleted
    if (skip > 0 && skip >= total) go(PAGE_SIZE * Math.floor((total - 1) / PAGE_SIZE));
  }, [skip, total]);
  const changed = (text: string): void => {
    setPlace({ search: text.trim(), skip: 0 });
    if (path) history.replaceState(null, '', hrefOf(...path, text.trim()));
  };
  return {
    search,
    searchField: h(Field, { label: `Search ${noun}`, initial: initialSearch, changed }),
    empty: (text) => (search === '' ? text : `No ${noun} match this search.`),
    show: (page) => [whenLoaded(loaded, page), pager(skip, PAGE_SIZE, total, go)],
    reload: () => setVersion((before) => before + 1),
  };
}

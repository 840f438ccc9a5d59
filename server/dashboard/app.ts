import { h, render } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { failure, tabs, type View } from './layout.ts';
import { LiveContext, useEvents } from './live.ts';
import { statusBadge } from './overview.ts';
import { PAGES } from './pages.ts';

const TITLES = Object.fromEntries([...PAGES].flatMap(([name, { title }]) => (title ? [[name, title]] : [])));
const CONNECTION_LOST = new Error(
  'The node is not responding or refuses live updates, so this data may be stale. Retrying…',
);

render(h(App, null), document.querySelector('#app') ?? document.body);

function App(): View {
  const live = useEvents();
  const [hash, setHash] = useState(location.hash);
  const main = useRef<HTMLElement>(null);
  const path = pathOf(hash);
  useEffect(() => {
    // move the focus and scroll to the top, so that keyboard and screen reader users notice the new page
    window.onhashchange = () => {
      setHash(location.hash);
      main.current?.focus();
      scrollTo(0, 0);
    };
    setHash(location.hash);
  }, []);
  document.title = [path[1] ?? path[0], 'RobustMQ'].filter(Boolean).join(' · ');
  const [verdict, kind] = statusBadge(live);
  return h(
    LiveContext.Provider,
    { value: live },
    h(
      'header',
      null,
      h('strong', null, 'RobustMQ'),
      tabs('Main', TITLES, path[0] ?? ''),
      h('a', { href: '#/', class: kind }, verdict),
    ),
    h('main', { ref: main, tabIndex: -1 }, live.isLost && failure(CONNECTION_LOST), h(Page, { key: hash, path })),
  );
}

function Page({ path: [name = '', ...rest] }: { readonly path: readonly string[] }): View {
  return (PAGES.get(name) ?? PAGES.get(''))?.show(rest);
}

function pathOf(hash: string): string[] {
  try {
    return hash.slice(2).split('/').map(decodeURIComponent);
  } catch {
    return [];
  }
}

import { h, render } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { Clients } from './clients.ts';
import { Engines } from './engines.ts';
import { Group, Groups } from './groups.ts';
import { failure, tabs, type View } from './layout.ts';
import { LiveContext, useEvents } from './live.ts';
import { Overview, statusBadge } from './overview.ts';
import { Topic } from './topic.ts';
import { NewTopic } from './topic-settings.ts';
import { Topics } from './topics.ts';

const PAGES = { '': 'Overview', topics: 'Topics', groups: 'Groups', clients: 'Clients', engines: 'Engines' };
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
      tabs('Main', PAGES, path[0] ?? ''),
      h('a', { href: '#/', class: kind }, verdict),
    ),
    h('main', { ref: main, tabIndex: -1 }, live.isLost && failure(CONNECTION_LOST), h(Page, { key: hash, path })),
  );
}

function Page({ path: [page, name, tab = ''] }: { readonly path: readonly string[] }): View {
  if (page === 'topics') return name ? h(Topic, { name, tab }) : h(Topics, null);
  if (page === 'new-topic') return h(NewTopic, null);
  if (page === 'groups') return name ? h(Group, { name }) : h(Groups, null);
  if (page === 'clients') return h(Clients, null);
  if (page === 'engines') return h(Engines, null);
  return h(Overview, null);
}

function pathOf(hash: string): string[] {
  try {
    return hash.slice(2).split('/').map(decodeURIComponent);
  } catch {
    return [];
  }
}

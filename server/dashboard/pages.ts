import { type FunctionComponent, h } from 'preact';
import { Clients } from './clients.ts';
import { Engines } from './engines.ts';
import { Group, Groups } from './groups.ts';
import type { View } from './layout.ts';
import { Overview } from './overview.ts';
import { Topic } from './topic.ts';
import { NewTopic } from './topic-settings.ts';
import { Topics } from './topics.ts';

export interface Page {
  /** The text of its link in the main navigation. A page without one is reached from other pages. */
  readonly title?: string;
  /** @param rest the segments of the path after the page's own */
  show(rest: readonly string[]): View;
}

/** By the first segment of the path, in the order of the navigation. */
export const PAGES: ReadonlyMap<string, Page> = new Map<string, Page>([
  ['', { title: 'Overview', show: only(Overview) }],
  ['topics', { title: 'Topics', show: ([name, tab = '']) => (name ? h(Topic, { name, tab }) : h(Topics, null)) }],
  ['new-topic', { show: only(NewTopic) }],
  ['groups', { title: 'Groups', show: ([name]) => (name ? h(Group, { name }) : h(Groups, null)) }],
  ['clients', { title: 'Clients', show: only(Clients) }],
  ['engines', { title: 'Engines', show: only(Engines) }],
]);

function only(component: FunctionComponent): () => View {
  return () => h(component, null);
}

import type { Operation } from '@robustmq/core';
import { type FunctionComponent, h } from 'preact';
import type { PermissionsJson } from '../src/admin/permission-routes.ts';
import { accessPage } from './access.ts';
import { Client } from './client.ts';
import { Clients } from './clients.ts';
import { Cluster } from './cluster.ts';
import { DeadLetter } from './dead-letter.ts';
import { DeadLetters, DeadLetterTopics } from './dead-letters.ts';
import { Delayed } from './delayed.ts';
import { Engines } from './engines.ts';
import { showExchanges } from './exchanges.ts';
import { Group, Groups } from './groups.ts';
import type { View } from './layout.ts';
import { Overview } from './overview.ts';
import { Queue } from './queue.ts';
import { Queues } from './queues.ts';
import { RetainedMessage, RetainedTree } from './retained.ts';
import { Schemas, Subject } from './schemas.ts';
import { Topic } from './topic.ts';
import { NewTopic } from './topic-settings.ts';
import { Topics } from './topics.ts';

export interface Page {
  /** The text of its link in the main navigation. A page without one is reached from other pages. */
  readonly title?: string;
  /** The heading in the navigation above this page and those that follow it. */
  readonly section?: string;
  /** An operation on the cluster that the page needs besides `describe`. Other users do not get its link. */
  readonly needs?: Operation;
  /** @param rest the segments of the path after the page's own */
  show(rest: readonly string[]): View;
}

/** By the first segment of the path, in the order of the navigation. */
export const PAGES: ReadonlyMap<string, Page> = new Map<string, Page>([
  ['', { title: 'Overview', show: only(Overview) }],
  [
    'topics',
    {
      title: 'Topics',
      section: 'Streaming',
      show: ([name, tab = '']) => (name ? h(Topic, { name, tab }) : h(Topics, null)),
    },
  ],
  ['new-topic', { show: ([name = '']) => h(NewTopic, { name }) }],
  ['groups', { title: 'Groups', show: ([name]) => (name ? h(Group, { name }) : h(Groups, null)) }],
  [
    'queues',
    {
      title: 'Queues',
      show: ([kind, name, vhost, broker]) =>
        kind && name ? h(Queue, { queue: { kind, name, vhost, broker } }) : h(Queues, null),
    },
  ],
  ['exchanges', { title: 'Exchanges', show: showExchanges }],
  ['dead-letters', { title: 'Dead letters', show: deadLetters }],
  ['delayed', { title: 'Delayed', show: ([topic = '']) => h(Delayed, { topic }) }],
  ['retained', { title: 'Retained', show: retained }],
  [
    'schemas',
    { title: 'Schemas', show: ([name, version]) => (name ? h(Subject, { name, version }) : h(Schemas, null)) },
  ],
  ['clients', { title: 'Clients', section: 'Operations', show: ([id]) => (id ? h(Client, { id }) : h(Clients, null)) }],
  ['engines', { title: 'Engines', show: only(Engines) }],
  ['cluster', { title: 'Cluster', show: only(Cluster) }],
  ['access', { title: 'Access', needs: 'alter', show: accessPage }],
]);

export function mayOpen({ needs }: Page, permissions: PermissionsJson | undefined): boolean {
  return needs === undefined || permissions?.operations.includes(needs) === true;
}

function only(component: FunctionComponent): () => View {
  return () => h(component, null);
}

function deadLetters([topic, id]: readonly string[]): View {
  if (!topic) return h(DeadLetterTopics, null);
  return id ? h(DeadLetter, { topic, id }) : h(DeadLetters, { topic });
}

function retained([name = '', tab]: readonly string[]): View {
  return tab === 'value' ? h(RetainedMessage, { name }) : h(RetainedTree, { prefix: name });
}

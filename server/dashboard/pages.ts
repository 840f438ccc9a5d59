/** A page's modules are loaded when it is opened, so that the first load does not grow with the number of pages. */
import type { Operation } from '@robustmq/core';
import { h } from 'preact';
import type { PermissionsJson } from '../src/features/access/permission-routes.ts';
import type { View } from './layout.ts';
import { Overview } from './overview.ts';

export interface Page {
  /** The text of its link in the main navigation. A page without one is reached from other pages. */
  readonly title?: string;
  /** The heading in the navigation above this page and those that follow it. */
  readonly section?: string;
  /** An operation on the cluster that the page needs besides `describe`. Other users do not get its link. */
  readonly needs?: Operation;
  /** @param rest the segments of the path after the page's own */
  show(rest: readonly string[]): Promise<View>;
}

/** By the first segment of the path, in the order of the navigation. */
export const PAGES: ReadonlyMap<string, Page> = new Map<string, Page>([
  ['', { title: 'Overview', show: async () => h(Overview, null) }],
  ['topics', { title: 'Topics', section: 'Streaming', show: topics }],
  ['new-topic', { show: async ([name = '']) => h((await import('./topic-settings.ts')).NewTopic, { name }) }],
  ['groups', { title: 'Groups', show: groups }],
  ['mirror', { title: 'Mirror', show: async () => h((await import('./mirror.ts')).Mirror, null) }],
  ['queues', { title: 'Queues', section: 'Queuing', show: queues }],
  ['exchanges', { title: 'Exchanges', show: async (rest) => (await import('./exchanges.ts')).showExchanges(rest) }],
  ['dead-letters', { title: 'Dead letters', show: deadLetters }],
  ['delayed', { title: 'Delayed', section: 'Data', show: delayed }],
  ['retained', { title: 'Retained', show: retained }],
  ['schemas', { title: 'Schemas', show: schemas }],
  ['tables', { title: 'Tables', show: tables }],
  ['clients', { title: 'Clients', section: 'Operations', show: clients }],
  ['engines', { title: 'Engines', show: engines }],
  ['cluster', { title: 'Cluster', show: async () => h((await import('./cluster.ts')).Cluster, null) }],
  ['access', { title: 'Access', needs: 'alter', show: async (rest) => (await import('./access.ts')).accessPage(rest) }],
]);

export function mayOpen({ needs }: Page, permissions: PermissionsJson | undefined): boolean {
  return needs === undefined || permissions?.operations.includes(needs) === true;
}

async function topics([name, tab = '']: readonly string[]): Promise<View> {
  return name ? h((await import('./topic.ts')).Topic, { name, tab }) : h((await import('./topics.ts')).Topics, null);
}

async function groups([name]: readonly string[]): Promise<View> {
  const { Group, Groups } = await import('./groups.ts');
  return name ? h(Group, { name }) : h(Groups, null);
}

async function queues([kind, name, vhost, broker]: readonly string[]): Promise<View> {
  if (!kind || !name) return h((await import('./queues.ts')).Queues, null);
  return h((await import('./queue.ts')).Queue, { queue: { kind, name, vhost, broker } });
}

async function deadLetters([topic, id]: readonly string[]): Promise<View> {
  if (topic && id) return h((await import('./dead-letter.ts')).DeadLetter, { topic, id });
  const { DeadLetters, DeadLetterTopics } = await import('./dead-letters.ts');
  return topic ? h(DeadLetters, { topic }) : h(DeadLetterTopics, null);
}

async function delayed([topic = '']: readonly string[]): Promise<View> {
  return h((await import('./delayed.ts')).Delayed, { topic });
}

async function retained([name = '', tab]: readonly string[]): Promise<View> {
  const { RetainedMessage, RetainedTree } = await import('./retained.ts');
  return tab === 'value' ? h(RetainedMessage, { name }) : h(RetainedTree, { prefix: name });
}

async function schemas([name, version]: readonly string[]): Promise<View> {
  const { Schemas, Subject } = await import('./schemas.ts');
  return name ? h(Subject, { name, version }) : h(Schemas, null);
}

async function tables([name]: readonly string[]): Promise<View> {
  return name ? h((await import('./table.ts')).TablePage, { name }) : h((await import('./tables.ts')).Tables, null);
}

async function clients([id]: readonly string[]): Promise<View> {
  return id ? h((await import('./client.ts')).Client, { id }) : h((await import('./clients.ts')).Clients, null);
}

async function engines([instance]: readonly string[]): Promise<View> {
  if (instance) return h((await import('./topics.ts')).Topics, { engine: instance });
  return h((await import('./engines.ts')).Engines, null);
}

import { Access } from '@robustmq/broker-common/internal/access';
import { holdsEarlyDeadLetters } from '@robustmq/broker-common/internal/queue';
import { mayReadAndWrite } from '@robustmq/broker-common/internal/topics';
import type { TopicChoice } from '../model/stored-queue.ts';
import { restoredStarts } from '../queue/topic-claim.ts';
import { separateTopicNameOf } from '../queue/topics.ts';
import type { ClientContext } from './client-context.ts';

export interface ImportedQueue {
  /** It comes from RabbitMQ, with a user who has no rights to the topic of its name. */
  readonly isAmqpOnly: boolean;
}

/**
 * Chooses the topic of a new topic-backed queue. A RabbitMQ permission gives no right to what other protocols send to
 * the queue's name, so a queue that only such a permission covers gets a separate topic. Call this in the same tick as
 * the check that the user may declare the queue.
 * @throws ACCESS_REFUSED
 */
export async function chooseTopic(
  client: ClientContext,
  queue: string,
  imported?: ImportedQueue,
): Promise<TopicChoice> {
  const { store } = client.topology;
  const usual = store.topicOf(client.vhost, queue);
  if (usual !== queue && isDeniedEarlyLetters(client, usual)) throw client.refusal('queue', queue);
  if (usual !== queue || !needsSeparateTopic(client, queue, imported)) return {};
  const separateTopic = separateTopicNameOf(queue);
  if (store.isForeignTopic(separateTopic) && !(isRestored(client, separateTopic) && mayUse(client, separateTopic)))
    throw client.refusal('queue', queue);
  if (isDeniedEarlyLetters(client, separateTopic)) throw client.refusal('queue', queue);
  return { separateTopic };
}

/** Whether an archive has brought back the separate topic of a queue with this name. */
export function hasRestoredSeparateTopic(client: ClientContext, queue: string): boolean {
  return client.topology.store.topicOf(client.vhost, queue) === queue && isRestored(client, separateTopicNameOf(queue));
}

function needsSeparateTopic(client: ClientContext, name: string, imported: ImportedQueue | undefined): boolean {
  if (hasRestoredSeparateTopic(client, name)) return true;
  if (isRestored(client, name)) return false;
  const { ctx, topology, principal } = client;
  const topic = { type: 'topic', name } as const;
  if (topology.store.isForeignTopic(name)) {
    // only a rule or a role allows a queue on a foreign topic
    if (!ctx.authorizer.wouldAllow(principal, 'create', topic)) return true;
    return imported?.isAmqpOnly === true && topology.store.leavesQueueName(name);
  }
  return imported?.isAmqpOnly || (client.hasPermission && !mayReadAndWrite(ctx.authorizer, principal, topic));
}

/** A queue can expire or be purged with the letters, so any deny rule for the topic keeps its user from taking it. */
function isDeniedEarlyLetters({ ctx: { storage, accessControl }, principal }: ClientContext, name: string): boolean {
  const topic = storage.topic(name);
  if (topic === undefined || !holdsEarlyDeadLetters(topic) || !(accessControl instanceof Access)) return false;
  const operations = ['create', 'read', 'write', 'delete'] as const;
  return operations.some((operation) => accessControl.isDenied(principal, operation, { type: 'topic', name }));
}

/** Only rules and roles apply to a topic, as opposed to a queue. */
function mayUse({ ctx: { authorizer }, principal }: ClientContext, name: string): boolean {
  const topic = { type: 'topic', name } as const;
  return authorizer.wouldAllow(principal, 'create', topic) && mayReadAndWrite(authorizer, principal, topic);
}

function isRestored({ ctx }: ClientContext, name: string): boolean {
  const topic = ctx.storage.topic(name);
  return topic !== undefined && restoredStarts(topic) !== undefined;
}

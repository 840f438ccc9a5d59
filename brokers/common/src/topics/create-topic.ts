import type { Authorizer, Principal, StorageAdapter, Topic } from '@robustmq/core';
import { createdBy } from '../topics/name-claims.ts';

/** Topics that were already reported. Clients that race to create a topic all get the same `Topic` object. */
const reported: WeakSet<Topic> = new WeakSet();

/** Creates a topic because a client used it. The caller checks the permission. @throws as `ensureTopic` */
export async function autoCreateTopic(
  { storage, authorizer }: { readonly storage: StorageAdapter; readonly authorizer: Authorizer },
  principal: Principal,
  name: string,
): Promise<Topic> {
  const topic = await storage.ensureTopic(name, createdBy({ storage, authorizer }, principal, name));
  return reportAutoCreated(authorizer, principal, topic);
}

/** Writes one audit line for a topic that was created because a client used it. */
export function reportAutoCreated(authorizer: Authorizer, principal: Principal, topic: Topic): Topic {
  if (reported.has(topic)) return topic;
  reported.add(topic);
  authorizer.changed?.(principal, 'create', { type: 'topic', name: topic.name }, 'created on first use');
  return topic;
}

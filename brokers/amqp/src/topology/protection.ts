/** A queue's messages are the records of its topic, so the topic's `protected` setting covers the queue. */
import type { StorageAdapter, Topic } from '@robustmq/core';
import { messageWithHint } from '@robustmq/core/internal/runtime';
import { protectionRefusal } from '@robustmq/core/internal/topics';
import { NEVER, type QueueRules, refusesWhenFull, rulesOf } from '../queue/rules.ts';
import type { KnownQueue } from './catalog.ts';
import { applyPolicies, type HostPolicies } from './policies/applied.ts';
import { preconditionFailed } from './refusals.ts';

/** @throws PRECONDITION_FAILED */
export function refuseProtectedQueue(storage: StorageAdapter, queue: KnownQueue, what: string): void {
  const refusal = protectionRefusal(topicOf(storage, queue), `its queue cannot be ${what}`);
  if (refusal !== undefined) throw preconditionFailed(messageWithHint(refusal));
}

/** @throws PRECONDITION_FAILED if a protected queue would drop messages under `policies` that it keeps now */
export function checkProtectedLimits(storage: StorageAdapter, queue: KnownQueue, policies: HostPolicies): void {
  if (topicOf(storage, queue)?.settings.protected !== true) return;
  const { effective } = applyPolicies(policies, queue, queue.applied);
  const before = droppingLimits(rulesOf(queue.identity));
  const after = droppingLimits(rulesOf({ ...queue.identity, arguments: effective }));
  if (after.some((limit, at) => limit < (before[at] ?? NEVER)))
    refuseProtectedQueue(storage, queue, 'given a limit that drops more messages');
}

/** An in-memory queue has none, although a topic may have its name. */
function topicOf(storage: StorageAdapter, { identity, topicName }: KnownQueue): Topic | undefined {
  return identity.node === undefined ? storage.topic(topicName) : undefined;
}

function droppingLimits(rules: QueueRules): number[] {
  const sizes = refusesWhenFull(rules) ? [NEVER, NEVER] : [rules.maxLength, rules.maxBytes];
  return [rules.messageTtlMs, rules.maxAgeMs, rules.deliveryLimit, ...sizes];
}

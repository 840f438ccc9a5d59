/** Tells a queue that refuses a will from one whose store is failing. Only the second is offered the will again. */
import type { Message } from '../model/message.ts';
import { refusesWhenFull, rulesOf } from '../queue/rules.ts';
import { capacityOf } from '../queue/target-capacity.ts';
import type { KnownQueue } from '../topology/catalog.ts';
import type { Outcome } from '../topology/fanout-sink.ts';

/** Never rejects. */
export async function isFinal(outcome: Outcome, { identity, queue }: KnownQueue, { body }: Message): Promise<boolean> {
  // an in-memory queue has no store to wait for
  if (outcome !== 'refused' || identity.node !== undefined) return true;
  const rules = rulesOf(identity);
  const counts = refusesWhenFull(rules) ? await queue.counts({ isUse: false }).catch(() => undefined) : undefined;
  if (counts === undefined) return false;
  const { records, bytes } = capacityOf(rules, counts);
  return records <= 0 || bytes < body.length;
}

import type { QueueIdentity } from '../model/stored-queue.ts';
import type { QueueRules } from './rules.ts';

export interface QueueSpec {
  readonly identity: QueueIdentity;
  /** Replaced when a policy changes, so do not keep a copy. The type and the priorities never change. */
  rules: QueueRules;
  /** The name of the broker whose topology has the queue. A node can run several AMQP brokers. */
  readonly broker?: string;
}

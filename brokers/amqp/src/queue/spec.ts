import type { QueueIdentity } from '../model/stored-queue.ts';
import type { QueueRules } from './rules.ts';

export interface QueueSpec {
  readonly identity: QueueIdentity;
  readonly rules: QueueRules;
  /** The name of the broker whose topology has the queue. A node can run several AMQP brokers. */
  readonly broker?: string;
}

import { type Answer, answerTo, type Reply, type StateRecord, type Step } from '@robustmq/broker-common';
import type { KafkaSettings } from '../settings.ts';

export type { Answer as Out, Reply } from '@robustmq/broker-common';

export type GroupSettings = Pick<
  KafkaSettings,
  | 'groupInitialRebalanceDelayMs'
  | 'groupMinSessionTimeoutMs'
  | 'groupMaxSessionTimeoutMs'
  | 'groupMaxMembers'
  | 'offsetMetadataMaxBytes'
  | 'offsetsRetentionMs'
>;

/** The maximum number of tombstones per step. The rest follow in later steps. */
export const MAX_TOMBSTONES = 500;

/** Collects the records and replies that one command or timeout produces. */
export class StepContext implements Step<Answer> {
  readonly now: number;
  readonly settings: GroupSettings;
  readonly records: StateRecord[] = [];
  readonly out: Answer[] = [];

  constructor(settings: GroupSettings, now: number) {
    this.settings = settings;
    this.now = now;
  }

  answer<A>(to: Reply<A>, answer: A): void {
    this.out.push(answerTo(to, answer));
  }
}

import { type Answer, answerTo, type Reply, type StateRecord, type Step } from '@robustmq/broker-common/internal/state';
import { DEFAULT_SETTINGS, type KafkaSettings } from '../settings.ts';

export type { Answer as Out, Reply } from '@robustmq/broker-common/internal/state';

export type GroupSettings = Pick<
  KafkaSettings,
  | 'groupInitialRebalanceDelayMs'
  | 'groupMinSessionTimeoutMs'
  | 'groupMaxSessionTimeoutMs'
  | 'groupConsumerSessionTimeoutMs'
  | 'groupConsumerHeartbeatIntervalMs'
  | 'groupMaxMembers'
  | 'offsetMetadataMaxBytes'
  | 'offsetsRetentionMs'
>;

/** The session timeout and heartbeat interval of the consumer protocol. */
export function consumerTimeouts(settings: GroupSettings): { sessionMs: number; heartbeatMs: number } {
  const sessionMs = settings.groupConsumerSessionTimeoutMs ?? DEFAULT_SETTINGS.groupConsumerSessionTimeoutMs;
  const intervalMs = settings.groupConsumerHeartbeatIntervalMs ?? DEFAULT_SETTINGS.groupConsumerHeartbeatIntervalMs;
  return { sessionMs, heartbeatMs: Math.min(intervalMs, Math.floor(sessionMs / 3)) };
}

/** The maximum number of tombstones per step. The rest follow in later steps. */
export const MAX_TOMBSTONES = 500;

/** Collects the records and replies that one command or timeout produces. */
export class StepContext implements Step<Answer> {
  readonly now: number;
  readonly settings: GroupSettings;
  readonly records: StateRecord[] = [];
  readonly out: Answer[] = [];
  isDivisible = false;

  constructor(settings: GroupSettings, now: number) {
    this.settings = settings;
    this.now = now;
  }

  answer<A>(to: Reply<A>, answer: A): void {
    this.out.push(answerTo(to, answer));
  }
}

import { LogLimit } from '@robustmq/broker-common/internal/net';
import type { Clock, Counter, Logger, Metrics } from '@robustmq/core';

export type Direction = 'in' | 'out';
const DROP_REASONS = ['refused', 'too_large', 'loop', 'no_rule', 'invalid', 'link_down'] as const;
export type DropReason = (typeof DROP_REASONS)[number];

/** Counts one bridge's messages, and logs dropped ones once a minute for each reason. */
export class BridgeCounters {
  readonly forwarded: Readonly<Record<Direction, Counter>>;
  readonly skipped: Counter;
  readonly failures: Counter;
  readonly deadLetters: Counter;
  readonly sessionsLost: Counter;
  /** Messages that were dropped because the receiving side does not take them. */
  readonly refused: Record<Direction, number> = { in: 0, out: 0 };
  /** Incoming messages that count both as passed on and as refused. */
  refusedQos0 = 0;
  readonly #dropped = new Map<string, Counter>();
  readonly #logger: Logger;
  readonly #limit: LogLimit;

  constructor(bridge: string, { metrics, clock }: { metrics: Metrics; clock: Clock }, logger: Logger) {
    this.#logger = logger;
    this.#limit = new LogLimit(clock);
    const counter = (name: string, help: string, labels = {}) => metrics.counter(name, help, { bridge, ...labels });
    const forwarded = (direction: Direction): Counter =>
      counter('robust_mqtt_bridge_messages_total', 'Messages that an MQTT bridge passed on', { direction });
    this.forwarded = { in: forwarded('in'), out: forwarded('out') };
    this.skipped = counter(
      'robust_mqtt_bridge_skipped_total',
      'Messages that a configured retention deleted before the other broker had accepted them from an MQTT bridge',
    );
    this.failures = counter('robust_mqtt_bridge_failures_total', 'Failed or lost connections of an MQTT bridge');
    this.deadLetters = counter('robust_mqtt_bridge_dead_letters_total', 'Dead letters that an MQTT bridge wrote');
    this.sessionsLost = counter(
      'robust_mqtt_bridge_sessions_lost_total',
      "Times that the other broker had lost an MQTT bridge's subscriptions, and the messages queued for them",
    );
    const dropped = (direction: Direction, reason: DropReason): Counter =>
      counter('robust_mqtt_bridge_dropped_total', 'Messages that an MQTT bridge dropped', { direction, reason });
    for (const direction of ['in', 'out'] as const)
      for (const reason of DROP_REASONS) this.#dropped.set(`${direction} ${reason}`, dropped(direction, reason));
  }

  get dropped(): number {
    return [...this.#dropped.values()].reduce((sum, { value }) => sum + value, 0);
  }

  drop(direction: Direction, reason: DropReason, topic: string, why?: string): void {
    const kind = `${direction} ${reason}`;
    const counter = this.#dropped.get(kind);
    if (counter !== undefined) counter.value++;
    if (reason !== 'loop' && reason !== 'no_rule' && reason !== 'link_down') this.refused[direction]++;
    const fields = this.#limit.admit(kind, '');
    const about = { direction, reason, topic: topic.slice(0, 200), why };
    if (fields !== undefined) this.#logger.warn({ ...fields, ...about }, 'a bridge dropped a message');
  }
}

import type { TailReader } from '@robustmq/broker-common/internal/log';
import type { Message, QoS } from '@robustmq/broker-common/internal/mqtt';
import { type Filterable, RecordFilter } from '@robustmq/broker-common/internal/topics';

export interface Subscription {
  readonly filter: string;
  readonly qos: QoS;
  /** Skip messages published under the subscriber's own client id. */
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  /** Sent with each message that matches this subscription. */
  readonly identifier: number | undefined;
  /**
   * Deliver only records that match this valid {@link RecordFilter}. It is a string because subscriptions are stored
   * and sent between nodes.
   */
  readonly where?: string;
  /** For a subscription that is resumed: its start in the shards that were not open when it was made. */
  readonly startEpochs?: StartEpochs | undefined;
  /** For a subscription that is resumed. */
  readonly lateHistory?: LateHistory | undefined;
}

/** Where a subscription starts to read existing messages: an offset in each shard, or a wall time in ms. */
export type HistoryStart = { readonly offset: number } | { readonly timestamp: number };

/** A request for history whose first offset was not found in time in some shards. */
export interface LateHistory {
  readonly from: HistoryStart;
  /** By {@link shardKey}: where each of them ended when the subscription was made, or 0 if it has a start epoch. */
  readonly ends: Readonly<Record<string, number>>;
}

/**
 * By {@link shardKey}: the first epoch whose records a subscription receives. An owner that is down may only be cut off
 * and continue its epoch, so `minOffset` excludes the part that is known to be older. With epoch 0, it is the
 * end of a shard whose tail reader was late, or whose topic was deleted.
 */
export type StartEpochs = Readonly<Record<string, number | { readonly epoch: number; readonly minOffset: number }>>;

/** Whether the subscription wants a record whose name it matches. */
export function subscriptionWants(subscription: Subscription, record: Filterable): boolean {
  const { where } = subscription;
  if (where === undefined) return true;
  let filter = filters.get(subscription);
  if (filter === undefined) {
    filter = lastFilter?.text === where ? lastFilter : new RecordFilter(where);
    lastFilter = filter;
    filters.set(subscription, filter);
  }
  return filter.matches(record);
}

/** Placeholder for a record whose key and headers are unknown. */
export const NO_FIELDS: Filterable = { key: null };

const filters = new WeakMap<Subscription, RecordFilter>();
/** The most recently parsed filter, cached because many subscriptions use the same one. */
let lastFilter: RecordFilter | undefined;

/** One message for one subscriber, however many of its subscriptions match [MQTT-3.3.4-2]. */
export interface Delivery {
  readonly tail: TailReader;
  readonly offset: number;
  readonly message: Message;
  /** The lower of the publisher's and the subscription's QoS [MQTT-3.8.4-8]. */
  readonly qos: QoS;
  readonly retain: boolean;
  readonly identifiers: readonly number[];
  /** An undo has brought it back after the subscriber had skipped it, so it is below the subscriber's position. */
  readonly isRestored?: true;
}

/** The combined options of the subscriptions that match one message. */
export class Match {
  #qos: QoS = 0;
  #retain = false;
  #identifiers: number[] | undefined;

  /** The delivery options of a message for a single subscription. */
  static alone(subscription: Subscription, message: Message): Pick<Delivery, 'qos' | 'retain' | 'identifiers'> {
    const match = new Match();
    match.add(subscription);
    return match.of(message);
  }

  add(subscription: Subscription): void {
    if (subscription.qos > this.#qos) this.#qos = subscription.qos;
    if (subscription.retainAsPublished) this.#retain = true;
    if (subscription.identifier === undefined) return;
    this.#identifiers ??= [];
    this.#identifiers.push(subscription.identifier);
  }

  copy(): Match {
    const copy = new Match();
    copy.#qos = this.#qos;
    copy.#retain = this.#retain;
    copy.#identifiers = this.#identifiers?.slice();
    return copy;
  }

  delivery(tail: TailReader, offset: number, message: Message): Delivery {
    const { qos, retain, identifiers } = this.of(message);
    return { tail, offset, message, qos, retain, identifiers };
  }

  of(message: Message): Pick<Delivery, 'qos' | 'retain' | 'identifiers'> {
    return {
      qos: Math.min(this.#qos, message.qos) as Delivery['qos'],
      retain: this.#retain && message.retain,
      identifiers: this.#identifiers ?? NO_IDENTIFIERS,
    };
  }
}

const NO_IDENTIFIERS: readonly number[] = [];

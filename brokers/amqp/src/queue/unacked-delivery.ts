import type { Message } from '../model/message.ts';
import type { Delivery, OutcomeDetails } from '../model/port.ts';
import { failuresOf, type Item } from './ready-list.ts';

/** `unsent`: the delivery never reached the consumer. */
export type Outcome = 'ack' | 'requeue' | 'reject' | 'unsent';

type Settle = (item: Item, outcome: Outcome, details?: OutcomeDetails) => void;

/** A delivery created by a dispatcher. */
export class UnackedDelivery implements Delivery {
  readonly redelivered: boolean;
  readonly failures: number;
  readonly #item: Item;
  readonly #count: number;
  #settle: Settle | undefined;

  /** `showsCount`: add the `x-delivery-count` header. */
  constructor(item: Item, showsCount: boolean, settle: Settle | undefined) {
    this.redelivered = item.isRedelivered;
    this.failures = failuresOf(item);
    this.#item = item;
    this.#count = showsCount ? item.returns : 0;
    this.#settle = settle;
  }

  /** Not cached, because the item's message is replaced by a copy when it stays unacknowledged for long. */
  get message(): Message {
    const { message } = this.#item;
    if (this.#count === 0) return message;
    const count = { type: 'l', value: BigInt(this.#count) } as const;
    const headers = new Map(message.properties.headers).set('x-delivery-count', count);
    return { ...message, properties: { ...message.properties, headers } };
  }

  settle(outcome: Outcome, details?: OutcomeDetails): void {
    const settle = this.#settle;
    this.#settle = undefined;
    settle?.(this.#item, outcome, details);
  }
}

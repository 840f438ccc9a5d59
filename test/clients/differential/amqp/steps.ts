/** What a client does. Exchanges are named `x0`, `x1`, ... and queues `q0`, `q1`, ...; the player adds its prefix. */

/** Each client has one connection with one channel. */
export const CLIENTS: readonly number[] = [0, 1, 2];

export type Step = { readonly client: number } & Action;

export type Action =
  | ({ readonly do: 'declareExchange'; readonly exchange: string } & ExchangeOptions)
  | { readonly do: 'deleteExchange'; readonly exchange: string; readonly ifUnused?: boolean }
  | ({ readonly do: 'declareQueue'; readonly queue: string } & QueueOptions)
  | { readonly do: 'deleteQueue'; readonly queue: string; readonly ifUnused?: boolean; readonly ifEmpty?: boolean }
  | ({ readonly do: 'bind' | 'unbind' } & Binding)
  | ({ readonly do: 'setPolicy' } & Policy)
  | ({ readonly do: 'deletePolicy' } & PolicyId)
  | Publish
  | { readonly do: 'get'; readonly queue: string; readonly noAck?: boolean }
  | Consume
  /** `pick` chooses among the client's consumers, or among its unacknowledged deliveries. */
  | { readonly do: 'cancel'; readonly pick: number }
  | { readonly do: 'settle'; readonly outcome: Outcome; readonly pick: number; readonly multiple?: boolean }
  | { readonly do: 'purge'; readonly queue: string }
  | { readonly do: 'recover' | 'commit' | 'rollback' | 'idle' }
  /** Each of these steps immediately opens a new channel. */
  | ({ readonly do: 'closeChannel' | 'closeConnection' | 'dropLink' } & ChannelOptions);

export type Outcome = 'ack' | 'requeue' | 'reject';

export interface ChannelOptions {
  /** Otherwise the channel uses publisher confirms. */
  readonly transactional?: boolean;
  /** A prefetch limit that the channel's consumers share. They then have none of their own. */
  readonly sharedPrefetch?: number;
}

export interface ExchangeOptions {
  readonly type: 'direct' | 'fanout' | 'topic' | 'headers';
  readonly autoDelete?: boolean;
  readonly alternate?: string;
  readonly internal?: boolean;
}

export interface QueueOptions extends QueueRules {
  readonly quorum?: boolean;
  readonly durable?: boolean;
  readonly exclusive?: boolean;
  readonly autoDelete?: boolean;
  readonly maxPriority?: number;
  readonly singleActiveConsumer?: boolean;
}

/** What both an argument and a policy can set. */
export interface QueueRules {
  readonly maxLength?: number;
  readonly maxBytes?: number;
  readonly overflow?: 'drop-head' | 'reject-publish' | 'reject-publish-dlx';
  readonly deadLetterExchange?: string;
  readonly deadLetterKey?: string;
  readonly deliveryLimit?: number;
  /** Only 0, which does not depend on timing. */
  readonly messageTtl?: number;
}

/** A policy is named after its priority, because the choice among equal priorities is unspecified. */
export interface PolicyId {
  readonly priority: number;
  readonly operator?: boolean;
}

export interface Policy extends PolicyId {
  readonly pattern: string;
  readonly definition: Definition;
}

export interface Definition extends QueueRules {
  readonly alternate?: string;
}

/**
 * On a headers exchange, `key` is matched against the message header named `key`, which holds the routing key that the
 * message was published with.
 */
export interface Binding {
  readonly source: string;
  readonly destination: string;
  readonly key: string;
}

export interface Publish {
  readonly do: 'publish';
  readonly exchange: string;
  readonly key: string;
  /** Further routing keys, in the headers `CC` and `BCC`. */
  readonly cc?: string;
  readonly bcc?: string;
  /** Sent without waiting for confirms in between. */
  readonly bodies: readonly string[];
  readonly mandatory?: boolean;
  readonly priority?: number;
  /** With an expiration of 0 ms, a message expires as soon as it is at the head of a queue. */
  readonly expires?: boolean;
}

export interface Consume {
  readonly do: 'consume';
  readonly queue: string;
  readonly prefetch?: number;
  readonly priority?: number;
  readonly noAck?: boolean;
  readonly exclusive?: boolean;
}

export function isQueue(name: string): boolean {
  return name.startsWith('q');
}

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
}

export interface QueueOptions {
  readonly durable?: boolean;
  readonly exclusive?: boolean;
  readonly autoDelete?: boolean;
  readonly maxLength?: number;
  readonly maxBytes?: number;
  readonly overflow?: 'drop-head' | 'reject-publish' | 'reject-publish-dlx';
  readonly maxPriority?: number;
  readonly deadLetterExchange?: string;
  readonly deadLetterKey?: string;
  readonly singleActiveConsumer?: boolean;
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

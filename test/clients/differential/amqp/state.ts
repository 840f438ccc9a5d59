/** The model's state. It is plain data, so that a step can be tried on a copy. */
import type { Binding, ChannelOptions, ExchangeOptions, Outcome, Policy, Publish, QueueOptions } from './steps.ts';

export interface State {
  readonly exchanges: Map<string, ExchangeOptions>;
  readonly queues: Map<string, Queue>;
  readonly policies: Map<string, Policy>;
  /** By name, also for deleted queues. */
  readonly wasQuorum: Record<string, boolean>;
  /** By client. */
  readonly channels: Channel[];
  bindings: Binding[];
  /** The last number given to a step or a message. */
  serial: number;
}

/** Its own options include the effect of policies. */
export interface Queue extends QueueOptions {
  readonly name: string;
  /** The step that created it. */
  readonly step: number;
  readonly declared: QueueOptions;
  /** The client that declared it, if it is exclusive. */
  readonly owner?: number;
  ready: Message[];
  /** Oldest first. */
  consumers: Consumer[];
}

export interface Message {
  /** Its position in its queue. */
  readonly serial: number;
  readonly bytes: number;
  readonly keys: readonly string[];
  readonly header: string;
  readonly priority: number;
  readonly expires: boolean;
  readonly isRedelivered: boolean;
  /** How often it was requeued. NaN if a client held it at the interrupt, because a crash does not count. */
  readonly returns: number;
  /** Newest first. */
  readonly deaths: readonly { readonly queue: string; readonly reason: string }[];
}

export interface Consumer {
  readonly tag: string;
  readonly client: number;
  readonly priority: number;
  readonly prefetch: number;
  readonly noAck: boolean;
  readonly exclusive: boolean;
  delivered: number;
}

export interface Channel extends ChannelOptions {
  /** Unacknowledged, oldest first. It includes what an open transaction has settled. */
  held: Delivery[];
  /** The publishes of the open transaction, each with the queues that it was routed to at the time. */
  publishes: { readonly publish: Publish; readonly route: string }[];
  settlements: { readonly deliveries: readonly Delivery[]; readonly outcome: Outcome }[];
}

export interface Delivery {
  /** The consumer's tag and the delivery's number, or the name of a `get`. */
  readonly id: string;
  /** Deliveries of one step from different queues may arrive in any order. */
  readonly step: number;
  readonly queue: Queue;
  readonly message: Message;
  readonly consumer?: Consumer;
}

/** The step does not apply, its result depends on timing, or it hits a documented difference from RabbitMQ. */
export class UnplayableStepError extends Error {}

export function requirePlayable(condition: unknown): asserts condition {
  if (!condition) throw UNPLAYABLE;
}

const UNPLAYABLE = new UnplayableStepError();

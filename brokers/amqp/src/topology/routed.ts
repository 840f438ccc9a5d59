/** A message whose destinations are known, and the hook with which the MQTT bridge adds MQTT as a destination. */
import type { BrokerContext, Principal } from '@robustmq/core';
import type { Message } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import type { KnownExchange, KnownHost, KnownQueue } from './catalog.ts';
import type { RouteDelay } from './route-delay.ts';

export interface RoutedMessage {
  readonly message: Message;
  readonly queues: readonly KnownQueue[];
  readonly delay: RouteDelay | undefined;
  /** Pending schema checks of the queues. */
  readonly checks: Promise<unknown> | undefined;
  /** Stores the copy for MQTT subscribers, as a queue's `enqueue` does. */
  readonly toMqtt?: (sink: PublishSink, token: number) => Promise<void> | undefined;
}

export type AddMqtt = (
  client: PublishingClient,
  routed: RoutedMessage,
  passed: ReadonlySet<KnownExchange>,
) => RoutedMessage;

/** The client that published a message. */
export interface PublishingClient {
  readonly ctx: BrokerContext;
  readonly vhost: string;
  readonly host: KnownHost;
  readonly user: string;
  readonly principal: Principal;
}

import type { TimeBudget } from '@robustmq/broker-common/internal/net';
import type { MemoryShare } from '@robustmq/core/internal/runtime';
import type { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { HostSession, PublishSink } from '../model/port.ts';
import type { AmqpSettings } from '../settings.ts';
import type { Client } from './classes/connection.ts';
import type { Method, MethodName } from './codec/method.ts';
import type { Command } from './commands.ts';

/** What a channel needs from its connection. */
export interface ChannelPort {
  readonly host: HostSession;
  readonly client: Client;
  readonly uncommitted: MemoryShare;
  readonly budget: TimeBudget;
  readonly isWritable: boolean;
  /** Set while publishing must wait; no channel publishes until it resolves. It never rejects. */
  readonly backpressure: Promise<void> | undefined;
  /** Totals over all channels of the connection. */
  readonly used: { consumers: number; transactionBytes: number; waitingBytes: number };
  readonly limits: Pick<AmqpSettings, 'maxConsumers' | 'maxTransactionBytes' | 'consumerTimeoutMs'>;
  /** The earliest time at which a delivery can exceed its acknowledgement timeout. */
  overdueAt: number;
  /** Monotonic ms. */
  now(): number;
  send(channel: number, method: Method, content?: Message): void;
  publish(message: Message, sink: PublishSink, token: number): void;
  newConsumerTag(): string;
  /** Calls {@link ChannelHandle.flush} after the current event. */
  flushSoon(channel: ChannelHandle): void;
  /** Called when waiting commands have completed. */
  progressed(): void;
  /**
   * Called when a channel has closed and its number is free again. `rest` holds the commands that arrived after the
   * close.
   */
  ended(channel: ChannelHandle, rest: readonly Command[]): void;
  refused(error: AmqpError): void;
  fail(error: unknown, cause?: MethodName): void;
}

/** A channel, as its port sees it. */
export interface ChannelHandle {
  readonly id: number;
  flush(): void;
}

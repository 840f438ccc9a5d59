import type { Peer } from '@robustmq/broker-common/internal/net';
import type { Logger } from '@robustmq/core';
import type { Message } from '../model/message.ts';
import type { Method } from './codec/method.ts';

/** What a session needs from its I/O layer. */
export interface Transport {
  readonly peer: Peer;
  readonly log: Logger;
  readonly isWritable: boolean;
  send(channel: number, method: Method, content?: Message): void;
  /** Called when a complete message has arrived. */
  received(bytes: number): void;
  /** Publishing is held back until the promise resolves. */
  onPublishingBlocked(until: Promise<void>): void;
  /** Called when something that the session waited for has completed, or its state has changed. */
  progressed(): void;
}

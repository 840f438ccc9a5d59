/**
 * The protocol between a node and the node that serves a queue. A session covers one queue. It has at most one command
 * request and one `listen` request in flight, so each side receives the other's messages in order. Any failure ends the
 * session: its unacknowledged messages are redelivered, and its consumers reattach in a new session.
 */

import { sizeOf, valueService } from '@robustmq/broker-common/internal/state';
import type { Nodes, RecordToWrite } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { AmqpError, type ReplyName } from '../errors.ts';

/** How long a `listen` waits for events, and how long a session survives without a `listen`. */
export const LISTEN_TIMEOUT_MS = 2000;
export const SESSION_TIMEOUT_MS = 10_000;
/** Size limit of one request or response. A single larger message may exceed it. */
export const MAX_RELAY_BYTES: number = 1024 * 1024;

export interface RelayRequest {
  readonly queue: string;
  readonly session: string;
  readonly isFirst?: boolean;
  /** A request without commands is a `listen`. */
  readonly orders?: readonly RelayCommand[];
}

/** Commands with an `id` are answered by an event. */
export type RelayCommand =
  | { readonly type: 'counts'; readonly id: number; readonly flush?: boolean }
  | { readonly type: 'purge' | 'get'; readonly id: number }
  | { readonly type: 'enqueue'; readonly id: number; readonly record: RecordToWrite }
  | { readonly type: 'consume'; readonly id: number; readonly exclusive: boolean; readonly arguments: Uint8Array }
  /** `limit` is cumulative: it counts all deliveries to the consumer so far. */
  | { readonly type: 'credit'; readonly consumer: number; readonly limit: number }
  | { readonly type: 'cancel'; readonly id: number; readonly consumer: number }
  | {
      readonly type: 'settle';
      readonly delivery: number;
      readonly outcome: 'ack' | 'requeue' | 'reject' | 'unsent';
      /** `headers` is an encoded field table. */
      readonly details?: { readonly isReleased: boolean; readonly headers: Uint8Array | undefined };
      /** The consumer to tell if the headers are refused. */
      readonly consumer?: number | undefined;
    }
  | { readonly type: 'renew' | 'end' };

export interface RelayedDelivery {
  readonly delivery: number;
  readonly record: RecordToWrite;
  readonly redelivered: boolean;
  /** Absent on a first delivery. */
  readonly failures?: number;
}

export type RelayEvent =
  | { readonly id: number; readonly answer?: unknown; readonly refusal?: RelayError }
  | { readonly consumer: number; readonly headersRefused: string }
  | ({ readonly consumer: number } & RelayedDelivery);

/** Null if the session does not exist or the node does not serve the queue. */
export type RelayResponse = readonly RelayEvent[] | null;

export interface RelayError {
  /** Absent if the command may be retried. */
  readonly reply?: ReplyName;
  readonly text: string;
}

export function relayService(nodes: Nodes | undefined): Service<RelayRequest, RelayResponse> {
  return valueService(nodes, 'amqp.queue');
}

export function toRelayError(error: unknown): RelayError {
  return error instanceof AmqpError ? { reply: error.reply, text: error.message } : { text: String(error) };
}

/** Removes and returns as many leading items of `all` as fit in one request or response. */
export function takeBatch<T extends RelayCommand | RelayEvent>(all: T[]): T[] {
  let bytes = 0;
  let count = 0;
  for (const item of all) {
    if (bytes >= MAX_RELAY_BYTES) break;
    bytes += bytesOf(item);
    count++;
  }
  return all.splice(0, count);
}

export function bytesOf(item: RelayCommand | RelayEvent): number {
  if ('details' in item) return 64 + (item.details.headers?.length ?? 0);
  return 64 + ('record' in item ? sizeOf(item.record) : 0);
}

/**
 * What a node says to the one that serves a queue. A session is about one queue. It has one `tell` and one `listen` on their way at a time, so each side hears the
 * other in order. Whatever fails ends the session: what it held is delivered again, and its consumers come again in a new one.
 */
import { sizeOf } from '@robustmq/broker-common';
import type { RecordToWrite } from '@robustmq/core';
import { AmqpError, type ReplyName } from '../errors.ts';

export const RELAY_SERVICE = 'amqp.queue';
/** How long a `listen` waits for something to say, and after how long without one a session is over. */
export const LISTEN_MS = 2000;
export const SILENCE_MS = 10_000;
/** Of one request or answer, beside a message that is larger. */
export const RELAY_BYTES: number = 1024 * 1024;

export interface RelayRequest {
  readonly queue: string;
  readonly session: string;
  readonly isFirst?: boolean;
  /** Without them it is a `listen`. */
  readonly orders?: readonly Order[];
}

/** Those with an `id` are answered by an event. */
export type Order =
  | { readonly type: 'counts'; readonly id: number; readonly flush?: boolean }
  | { readonly type: 'purge' | 'get'; readonly id: number }
  | { readonly type: 'enqueue'; readonly id: number; readonly record: RecordToWrite }
  | { readonly type: 'consume'; readonly id: number; readonly exclusive: boolean; readonly arguments: Uint8Array }
  /** `limit`: of all deliveries to the consumer so far. */
  | { readonly type: 'credit'; readonly consumer: number; readonly limit: number }
  | { readonly type: 'cancel'; readonly id: number; readonly consumer: number }
  | { readonly type: 'settle'; readonly delivery: number; readonly outcome: 'ack' | 'requeue' | 'reject' | 'unsent' }
  | { readonly type: 'renew' | 'end' };

export interface Relayed {
  readonly delivery: number;
  readonly record: RecordToWrite;
  readonly redelivered: boolean;
}

export type RelayEvent =
  | { readonly id: number; readonly answer?: unknown; readonly refusal?: Refusal }
  | ({ readonly consumer: number } & Relayed);

/** Null: there is no such session, or the queue is not served there. */
export type RelayAnswer = readonly RelayEvent[] | null;

export interface Refusal {
  /** Missing: it may be tried again. */
  readonly reply?: ReplyName;
  readonly text: string;
}

export function refusalOf(error: unknown): Refusal {
  return error instanceof AmqpError ? { reply: error.reply, text: error.message } : { text: String(error) };
}

/** Takes from the front of `all` what fits in one request or answer. */
export function takeSome<T extends Order | RelayEvent>(all: T[]): T[] {
  let bytes = 0;
  let count = 0;
  for (const one of all) {
    if (bytes >= RELAY_BYTES) break;
    bytes += bytesOf(one);
    count++;
  }
  return all.splice(0, count);
}

export function bytesOf(one: Order | RelayEvent): number {
  return 64 + ('record' in one ? sizeOf(one.record) : 0);
}

import type { Clock, Logger } from '@robustmq/core';
import type { HostSession } from '../model/port.ts';
import { conditionOf } from './condition.ts';
import type { PartialBytes } from './partial-bytes.ts';
import { CODE, composite, type Fields, type TypedValue, types } from './values.ts';

/** What sessions and links need from their connection. */
export interface Transport {
  readonly host: HostSession;
  /** The client's container id. */
  readonly containerId: string;
  readonly clock: Clock;
  readonly log: Logger;
  /** Maximum size of an encoded message. */
  readonly maxMessageBytes: number;
  /** The largest frame that the client accepts. */
  readonly maxFrameBytes: number;
  readonly maxLinks: number;
  /** The number of links in all sessions. */
  links: number;
  readonly partialBytes: PartialBytes;
  write(channel: number, performative: TypedValue, payload?: readonly Uint8Array[]): void;
  /** False while the socket is full or a quota is exhausted. Sessions are pumped when that ends. */
  canSend(): boolean;
  /** Called when a message is handed to its queues. */
  publishing(): void;
  published(): void;
  delivered(bytes: number): void;
}

export interface Link {
  /** Resolves the link's queue or exchange. @throws the error with which the link is refused */
  open(): Promise<void>;
  /** The broker's attach frame. A refusal omits the broker's terminus. */
  answer(isRefused: boolean): TypedValue;
  /** Called after the broker's attach is sent. */
  start(): void;
  flow(flow: Fields): void;
  /** The link sends nothing after this call. */
  close(): Promise<void>;
}

/** What a link needs from its session. */
export interface LinkSession {
  writeFlow(link: LinkFlow): void;
  fail(handle: number, link: Link, error: unknown): void;
}

export interface LinkFlow {
  readonly handle: number;
  readonly deliveryCount: number;
  readonly credit: number;
  readonly drain?: boolean;
}

export const SENDER_SETTLE_MODE_SETTLED = 1;
export const SENDER_SETTLE_MODE_MIXED = 2;
/** The receiver settle mode `second`: the receiver waits for the sender to settle. */
export const RECEIVER_SETTLE_MODE_SECOND = 1;

/**
 * The first fields of the broker's reply to an attach, up to the settle modes. The broker accepts the settle modes that
 * the client chose.
 */
export function attachStart(attach: Fields): TypedValue[] {
  return [
    types.wrap_string(attach.text(0) ?? ''),
    types.wrap_uint(attach.requiredUint(1)),
    types.wrap_boolean(!attach.flag(2)),
    types.wrap_ubyte(Math.min(attach.uint(3) ?? SENDER_SETTLE_MODE_MIXED, SENDER_SETTLE_MODE_MIXED)),
    types.wrap_ubyte(Math.min(attach.uint(4) ?? 0, RECEIVER_SETTLE_MODE_SECOND)),
  ];
}

export function errorOf(error: unknown): TypedValue {
  const { condition, description } = conditionOf(error);
  return composite(CODE.error, types.wrap_symbol(condition), types.wrap_string(description));
}

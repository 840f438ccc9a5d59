import type { Subscription } from './subscription.ts';

/** The initial state of a subscriber that starts to read behind the tail. */
export interface CatchUpStart {
  readonly cursor: number;
  /** As {@link CatchUpCursor.ahead}. */
  readonly ahead?: boolean;
  /** As {@link CatchUpCursor.full}. */
  readonly full?: boolean;
  /** The first offset for each subscription. Unlisted subscriptions start at the beginning. */
  readonly since?: Map<Subscription, number>;
  /** Messages below this offset arrived while the subscriber was offline, and are not delivered at QoS 0. */
  readonly awayUntil?: number;
  readonly limit?: CursorLimit;
}

/** Ends a cursor before the tail. */
export interface CursorLimit {
  readonly to: number;
  /** Called when the cursor has reached `to`, or has met removed records. It must make the inbox leave the scan. */
  ended(): void;
}

/** A subscriber's catch-up cursor in a shard that it reads behind the tail. */
export class CatchUpCursor {
  readonly since: Map<Subscription, number>;
  readonly awayUntil: number;
  readonly limit: CursorLimit | undefined;
  /** The subscriber's queue was full at the last offer. */
  full: boolean;
  /** The cursor has reached or passed the tail. Messages from the tail below the cursor are skipped. */
  ahead: boolean;
  /** The subscriptions' late starts are being converted to offsets. */
  isResolving = false;
  /** The shared reader that serves this subscriber. Its position is the cursor of all its subscribers. */
  #reader: { readonly position: number } | undefined;
  #cursor: number;

  constructor({ cursor, ahead = false, full = false, since = new Map(), awayUntil = 0, limit }: CatchUpStart) {
    this.#cursor = cursor;
    this.ahead = ahead;
    this.full = full;
    this.since = since;
    this.awayUntil = awayUntil;
    this.limit = limit;
  }

  /** Everything below this offset was offered to the subscriber. */
  get cursor(): number {
    return this.#reader?.position ?? this.#cursor;
  }

  get reader(): object | undefined {
    return this.#reader;
  }

  /** The subscriber was connected when it fell behind, or has received everything that arrived while it was offline. */
  get isLive(): boolean {
    return this.awayUntil <= this.cursor;
  }

  attach(reader: { readonly position: number }): void {
    this.#reader = reader;
  }

  detach(cursor: number): void {
    this.#cursor = cursor;
    this.#reader = undefined;
  }
}

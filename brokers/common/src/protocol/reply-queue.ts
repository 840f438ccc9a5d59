import type { StorageError } from '@robustmq/core';
import { Condition } from '@robustmq/core/internal/runtime';
import type { PublishSink } from '../log/publish-sink.ts';

/** The queue is full at this many records and replies, or bytes of replies. */
const MAX_ENTRIES = 8192;
const MAX_REPLY_BYTES = 262_144;

/** Holds back each reply until the records that were published before it are durable, whatever their shards. */
export class ReplyQueue implements PublishSink {
  hasEnded = false;
  readonly #send: (frame: Uint8Array) => void;
  readonly #failed: (error: StorageError) => void;
  /** By sequence number. Durable records are removed. */
  readonly #entries = new Map<number, Uint8Array | 'record'>();
  readonly #advanced = new Condition();
  #first = 0;
  #next = 0;
  #bytes = 0;

  constructor(send: (frame: Uint8Array) => void, failed: (error: StorageError) => void) {
    this.#send = send;
    this.#failed = failed;
  }

  /** @returns the token to publish the record with */
  addRecord(): number {
    this.#entries.set(this.#next, 'record');
    return this.#next++;
  }

  addReply(frame: Uint8Array): void {
    this.#entries.set(this.#next++, frame);
    this.#bytes += frame.length;
    this.#advance();
  }

  isExactlyOnce(): boolean {
    return true;
  }

  published(token: number, error: StorageError | undefined): void {
    if (error === undefined) this.#entries.delete(token);
    else this.#failed(error);
    this.#advance();
  }

  waitForCapacity(): Promise<void> {
    return this.#advanced.until(
      () => this.hasEnded || (this.#next - this.#first < MAX_ENTRIES && this.#bytes < MAX_REPLY_BYTES),
    );
  }

  emptied(): Promise<void> {
    return this.#advanced.until(() => this.hasEnded || this.#entries.size === 0);
  }

  end(): void {
    this.hasEnded = true;
    this.#advanced.notifyAll();
  }

  #advance(): void {
    for (; this.#first < this.#next; this.#first++) {
      const entry = this.#entries.get(this.#first);
      if (entry === 'record') break;
      if (entry === undefined) continue;
      this.#entries.delete(this.#first);
      this.#bytes -= entry.length;
      this.#send(entry);
    }
    this.#advanced.notifyAll();
  }
}

import type { StorageError } from '@robustmq/core';
import type { WriteListener } from '@robustmq/core/internal/engine';
import { Condition } from '@robustmq/core/internal/runtime';
import { WINDOW_BYTES } from '../limits.ts';
import { holdBatch, isWorthSharing, releaseBatch } from '../replica/held-batches.ts';

/** Maximum bytes sent to a replica per request. */
const GROUP_BYTES = 1024 * 1024;
/** Acknowledged bytes retained for a lagging replica. Anything older is read back from a copy. */
const MAX_RETAINED_BYTES = 2 * GROUP_BYTES;

interface Append {
  readonly batches: readonly Uint8Array[];
  readonly base: number;
  readonly next: number;
  readonly bytes: number;
}

interface PendingAppend extends Append {
  batches: readonly Uint8Array[];
  /** Whether `batches` are the window's own copies. */
  isHeld: boolean;
  readonly listener: WriteListener;
}

/**
 * The unacknowledged appends, in order. Callers may reuse an append's memory once it is acknowledged, so data that a
 * replica still needs is copied at that point. Large batches are copied when they are first sent, so that all replicas
 * share the copy.
 */
export class AppendWindow {
  #waiting: PendingAppend[] = [];
  #bytes = 0;
  /** Acknowledged appends that immediately precede the waiting ones. */
  #retained: PendingAppend[] = [];
  #retainedBytes = 0;
  readonly #settled = new Condition();

  hasCapacity(bytes: number): boolean {
    return this.#bytes === 0 || this.#bytes + bytes <= WINDOW_BYTES;
  }

  add({ batches, base, next, bytes }: Append, listener: WriteListener): void {
    this.#bytes += bytes;
    this.#waiting.push({ batches, base, next, bytes, isHeld: false, listener });
  }

  /**
   * Acknowledges appends that end at or below `end`. Everything below `sent` has been sent to every replica.
   * @returns the end offset of the last one acknowledged
   */
  settle(end: number, sent: number): number | undefined {
    this.#release(sent);
    let settled: number | undefined;
    let count = 0;
    for (const append of this.#waiting) {
      const { base, next, bytes, listener } = append;
      if (next > end) break;
      if (base === sent || this.#retained.length > 0) this.#retain(append);
      else release(append);
      count++;
      this.#bytes -= bytes;
      settled = next;
      listener.written(next);
    }
    if (count > 0) {
      this.#waiting.splice(0, count);
      this.#settled.notifyAll();
    }
    return settled;
  }

  fail(error: StorageError): void {
    const failed = this.#waiting;
    this.#waiting = [];
    this.#bytes = 0;
    this.#release(Number.POSITIVE_INFINITY);
    for (const append of failed) {
      release(append);
      append.listener.failed(error);
    }
    this.#settled.notifyAll();
  }

  /**
   * Whole appends starting at `offset`; `undefined` if no append in the window starts there. They are valid until the
   * window next changes.
   */
  from(offset: number): readonly Uint8Array[] | undefined {
    const batches: Uint8Array[] = [];
    let total = 0;
    for (const append of this.#retained.length === 0 ? this.#waiting : this.#retained.concat(this.#waiting)) {
      const { base, bytes } = append;
      if (base < offset) continue;
      if (total === 0 ? base > offset : total + bytes > GROUP_BYTES) break;
      if (append.batches.some(isWorthSharing)) hold(append);
      for (const batch of append.batches) batches.push(batch);
      total += bytes;
    }
    return total === 0 ? undefined : batches;
  }

  /** Resolves once `isDone` returns true. It is checked whenever an append settles. */
  until(isDone: () => boolean): Promise<void> {
    return this.#settled.until(isDone);
  }

  #retain(append: PendingAppend): void {
    if (this.#retainedBytes + append.bytes > MAX_RETAINED_BYTES) {
      this.#release(append.next);
      release(append);
    } else {
      hold(append);
      this.#retained.push(append);
      this.#retainedBytes += append.bytes;
    }
  }

  #release(below: number): void {
    for (let first = this.#retained[0]; first !== undefined && first.next <= below; first = this.#retained[0]) {
      this.#retained.shift();
      this.#retainedBytes -= first.bytes;
      release(first);
    }
  }
}

function hold(append: PendingAppend): void {
  if (!append.isHeld) append.batches = append.batches.map(holdBatch);
  append.isHeld = true;
}

function release({ batches, isHeld }: PendingAppend): void {
  if (isHeld) for (const batch of batches) releaseBatch(batch);
}

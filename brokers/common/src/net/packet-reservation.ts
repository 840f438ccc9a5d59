import type { Clock } from '@robustmq/core';
import type { MemoryShare } from '@robustmq/core/internal/runtime';

/** Packets up to this size need no reservation. */
const MAX_UNRESERVED_BYTES = 65_536;
/** A large packet must arrive within this time plus its transfer time at the rate below. */
const GRACE_MS = 10_000;
/** The minimum transfer rate. */
const MIN_BYTES_PER_MS = 64;

/**
 * Reserves node memory for a large packet that arrives in pieces. The whole size is reserved at once, so that partial
 * packets cannot deadlock, and with a deadline, so that a stalled client cannot hold it.
 */
export class PacketReservation {
  readonly #memory: MemoryShare;
  readonly #clock: Clock;
  #held = 0;
  #closed = false;
  dueAt: number = Number.POSITIVE_INFINITY;

  constructor(memory: MemoryShare, clock: Clock) {
    this.#memory = memory;
    this.#clock = clock;
  }

  /**
   * Call when a packet of `bytes` begins to arrive. Returns a promise if memory is not available yet; stop reading
   * until it resolves.
   */
  enter(bytes: number): Promise<void> | undefined {
    if (bytes <= MAX_UNRESERVED_BYTES || this.#held > 0 || this.#take(bytes)) return undefined;
    return this.#wait(bytes);
  }

  /** Releases the reservation once the packet is complete. Its processing is accounted for separately. */
  leave(): void {
    if (this.#held > 0) this.#memory.give(this.#held);
    this.#held = 0;
    this.dueAt = Number.POSITIVE_INFINITY;
  }

  close(): void {
    this.#closed = true;
    this.leave();
  }

  async #wait(bytes: number): Promise<void> {
    do await this.#memory.waitForCapacity(bytes);
    while (!this.#closed && !this.#take(bytes));
  }

  #take(bytes: number): boolean {
    if (!this.#memory.tryTake(bytes)) return false;
    this.#held = bytes;
    this.dueAt = this.#clock.monotonic() + GRACE_MS + bytes / MIN_BYTES_PER_MS;
    return true;
  }
}

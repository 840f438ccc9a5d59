import { PacketReservation } from '@robustmq/broker-common/internal/net';
import type { AmqpServices } from '../services.ts';

/** How many maximum-size messages a connection may be sending at once. */
const MAX_PARTIAL_MESSAGES = 4;

/** Accounts for the bytes of partly received messages: per connection, per node, and in the node's memory share. */
export class PartialBytes {
  readonly #nodeTotal: { bytes: number };
  readonly #max: number;
  readonly #nodeMax: number;
  readonly #reservation: PacketReservation;
  #bytes = 0;
  #hasChanged = false;

  constructor(services: AmqpServices) {
    this.#nodeTotal = services.partlyReceived;
    this.#reservation = new PacketReservation(services.memory, services.clock);
    this.#max = MAX_PARTIAL_MESSAGES * services.settings.maxMessageBytes;
    this.#nodeMax = Math.max(MAX_PARTIAL_MESSAGES * this.#max, services.memory.limit);
  }

  /** The deadline by which the partly received messages must be complete. */
  get dueAt(): number {
    return this.#reservation.dueAt;
  }

  tryTake(bytes: number): boolean {
    if (this.#bytes + bytes > this.#max || this.#nodeTotal.bytes + bytes > this.#nodeMax) return false;
    this.give(-bytes);
    return true;
  }

  give(bytes: number): void {
    if (bytes === 0) return;
    this.#bytes -= bytes;
    this.#nodeTotal.bytes -= bytes;
    this.#hasChanged = true;
    this.#reservation.leave();
  }

  /** Reserves the current total in the memory share. @returns a promise if reading must pause until it resolves */
  reserve(): Promise<void> | undefined {
    if (!this.#hasChanged) return undefined;
    this.#hasChanged = false;
    this.#reservation.leave();
    return this.#reservation.enter(this.#bytes);
  }

  close(): void {
    this.#reservation.close();
  }
}

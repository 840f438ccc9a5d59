/** A PUBLISH that has not been acknowledged yet. */
export interface PendingAck {
  readonly packetId: number;
  readonly qos: 1 | 2;
}

interface Entry extends PendingAck {
  /** Undefined until the publish has settled. */
  reason: number | undefined;
}

/**
 * Sends PUBACKs and PUBRECs in the order in which their PUBLISHes arrived [MQTT-4.6.0-2, 4.6.0-3], regardless of the
 * order in which shards complete them.
 */
export class AckQueue {
  #pending: Entry[] = [];
  /** Token of the first entry. */
  #first = 1;
  #head = 0;

  /** PUBLISHes that have not been acknowledged. */
  get length(): number {
    return this.#pending.length - this.#head;
  }

  /** @returns the token to pass to `settle`. */
  add(packetId: number, qos: 1 | 2 = 1): number {
    return this.#first + this.#pending.push({ packetId, qos, reason: undefined }) - 1;
  }

  /** Undefined some time after the acknowledgement. */
  qosOf(token: number): 1 | 2 | undefined {
    return this.#pending[token - this.#first]?.qos;
  }

  /** Calls `send` for each acknowledgement that is due now. */
  settle(token: number, reason: number, send: (ack: PendingAck, reason: number) => void): void {
    const ack = this.#pending[token - this.#first];
    if (ack === undefined) return;
    ack.reason = reason;
    for (let next = this.#pending[this.#head]; next?.reason !== undefined; next = this.#pending[this.#head]) {
      this.#head++;
      send(next, next.reason);
    }
    if (this.#head < 64 || this.#head * 2 < this.#pending.length) return;
    this.#first += this.#head;
    this.#pending = this.#pending.slice(this.#head);
    this.#head = 0;
  }
}

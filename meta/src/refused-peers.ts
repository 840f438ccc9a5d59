import type { Clock } from '@robustmq/core';

const MAX_PEERS = 16;
/** A refused member tries again at least every 5 s. */
const FORGET_AFTER_MS = 15_000;

export interface RefusedPeer {
  /** The id that the peer claims. A healthy node may have it too. */
  readonly node: number;
  readonly why: string;
}

/** The peers that know the cluster's secret, and have recently failed the check of their identity. */
export class RefusedPeers {
  readonly #clock: Pick<Clock, 'monotonic'>;
  readonly #latest = new Map<number, { readonly why: string; readonly at: number }>();

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
  }

  add(node: number, why: string): void {
    this.#expire();
    if (this.#latest.has(node) || this.#latest.size < MAX_PEERS)
      this.#latest.set(node, { why, at: this.#clock.monotonic() });
  }

  list(): RefusedPeer[] {
    this.#expire();
    return [...this.#latest].map(([node, { why }]) => ({ node, why }));
  }

  #expire(): void {
    for (const [node, { at }] of this.#latest)
      if (this.#clock.monotonic() - at >= FORGET_AFTER_MS) this.#latest.delete(node);
  }
}

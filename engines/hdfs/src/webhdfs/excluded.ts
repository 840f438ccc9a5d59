import { lookup } from 'node:dns/promises';
import { isIPv4 } from 'node:net';
import type { Clock } from '@robustmq/core';
import { StoreError } from '@robustmq/engine-objects';

/** How long a NameNode, by default, keeps redirecting to a DataNode that sends no heartbeats. */
const EXCLUDED_MS = 630_000;
const MAX_EXCLUDED = 32;

/**
 * DataNodes that did not respond. A NameNode picks the nearest DataNode, so without this list it may pick the same dead
 * one every time.
 */
export class ExcludedDataNodes {
  readonly #clock: Clock;
  /** Keyed by IPv4 address, because a NameNode ignores host names and HTTP ports in the exclusion list. */
  readonly #excludedUntil = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The value of the `excludedatanodes` parameter. */
  get parameter(): string | undefined {
    const now = this.#clock.monotonic();
    for (const [address, until] of this.#excludedUntil) if (until <= now) this.#excludedUntil.delete(address);
    return this.#excludedUntil.size === 0 ? undefined : [...this.#excludedUntil.keys()].join();
  }

  failed({ hostname }: URL, error: unknown): void {
    if (!(error instanceof StoreError) || (error.trouble !== 'unreachable' && error.trouble !== 'timeout')) return;
    if (isIPv4(hostname)) this.#add(hostname);
    else
      lookup(hostname, 4).then(
        ({ address }) => this.#add(address),
        () => {}, // a host that does not resolve cannot be excluded
      );
  }

  clear(): void {
    this.#excludedUntil.clear();
  }

  #add(address: string): void {
    if (this.#excludedUntil.size < MAX_EXCLUDED)
      this.#excludedUntil.set(address, this.#clock.monotonic() + EXCLUDED_MS);
  }
}

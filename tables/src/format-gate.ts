import { type Clock, isStorageError, type StorageAdapter } from '@robustmq/core';
import type { Feature } from '@robustmq/core/internal';

const FEATURE: Feature = 'standard-manifests';
const RECHECK_MS = 2000;

/** Decides whether tables may get standard manifests, which releases up to 0.1.1 cannot continue. */
export class FormatGate {
  readonly #storage: StorageAdapter;
  readonly #clock: Clock;
  /** Undefined unless the cluster was last seen with an older node. */
  #recheckAt: number | undefined;

  constructor(storage: StorageAdapter, clock: Clock) {
    this.#storage = storage;
    this.#clock = clock;
  }

  /** Whether {@link pass} is worth trying. One check in the background serves all waiting tables. */
  mayPass(): boolean {
    if (this.#recheckAt === undefined) return true;
    if (this.#clock.monotonic() < this.#recheckAt) return false;
    this.#recheckAt = Number.POSITIVE_INFINITY;
    this.pass().catch(() => this.#recheckLater());
    return false;
  }

  /** Keeps older releases out from now on. @returns false if the cluster has a node of one */
  async pass(): Promise<boolean> {
    try {
      await this.#storage.requireFeature?.(FEATURE);
      this.#recheckAt = undefined;
      return true;
    } catch (error) {
      if (!isStorageError(error, 'NOT_SUPPORTED')) throw error;
      this.#recheckLater();
      return false;
    }
  }

  #recheckLater(): void {
    this.#recheckAt = this.#clock.monotonic() + RECHECK_MS;
  }
}

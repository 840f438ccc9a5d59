/** Optional: background work that core schedules, including the erasure of deleted bytes. */

import type { CreateOptions, SegmentId } from './segment.ts';

export interface MaintainOptions {
  readonly requestBudget: number;
  readonly signal: AbortSignal;
  /** For engines that apply changed topic settings to existing segments. */
  readonly configs?: SegmentConfigs;
  /**
   * `storage.eraseWithinMs`, for engines whose own log keeps deleted records. Erase them within a quarter of it after
   * `delete`. If absent, the call sets no deadline.
   */
  readonly eraseWithinMs?: number;
  /** Call this before `maintain` resolves if work that is due remains. Absent if the caller does not ask. */
  readonly unfinished?: (work: UnfinishedMaintenance) => void;
}

export interface UnfinishedMaintenance {
  /** How long the oldest remaining work has been due. Core reports it as a metric, and warns if it grows. */
  readonly waitedMs: number;
  /** True if this call made progress, so that core should call again at once instead of in the next round. */
  readonly canContinue: boolean;
}

export interface SegmentConfigs {
  /** Changes when a topic was altered. */
  readonly revision: number;
  /**
   * The current value of {@link CreateOptions.config} for the segment, or `undefined` if its topic is unknown here or
   * is written to another instance. May be called at any later time.
   */
  of(id: SegmentId): CreateOptions['config'] | undefined;
}

export interface EngineErasure {
  /** What has been deleted but is still stored, for the whole cluster. Must not wait for the store. */
  pending(): Promise<PendingErasure>;
  /**
   * Called several times per `storage.eraseWithinMs`. The engine adds nothing more to the objects that exist now, and
   * the next `maintain` looks for objects that other nodes have released.
   */
  expedite(): void;
  /**
   * Deletes this node's unused objects now, without the usual grace periods, because the instance is being removed. It
   * may overlap with `maintain`, and must end soon after `signal` aborts.
   */
  purge(signal: AbortSignal): Promise<void>;
}

export interface PendingErasure {
  readonly bytes: number;
  /** Objects that no segment needs. */
  readonly objects: number;
  /** Sealed segments that keep deleted bytes alive. Core replaces each with an `isolated` copy. */
  readonly neighbors: readonly SegmentId[];
}

import type { EngineInstance } from '../engine/instance.ts';
import type { SegmentConfigs, UnfinishedMaintenance } from '../engine.ts';
import { Lanes } from '../runtime/async/lanes.ts';
import { isStorageError } from '../runtime/errors.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { DEFAULT_ERASE_WITHIN_MS } from '../shard/write/segment-age.ts';

/** Requests that an engine may make to its store in one call of `maintain`. */
const MAINTENANCE_REQUESTS = 200;

/** Calls `maintain` on each instance independently, and again at once while the instance has more to do. */
export class EngineMaintenance {
  readonly lanes: Lanes<EngineInstance>;
  readonly #environment: ShardEnvironment;
  readonly #configs: (instance: string) => SegmentConfigs;
  readonly #signal: AbortSignal;
  /** When the oldest unfinished work of an instance became due, in monotonic ms. */
  readonly #dueSince = new WeakMap<EngineInstance, number>();
  /** The names of the instances whose gauge is registered. */
  readonly #measured = new Set<string>();

  constructor(environment: ShardEnvironment, configs: (instance: string) => SegmentConfigs, signal: AbortSignal) {
    const { clock, logger } = environment;
    this.lanes = new Lanes({ name: 'engines', atOnce: 1, clock, logger });
    this.#environment = environment;
    this.#configs = configs;
    this.#signal = signal;
  }

  round(instances: Iterable<EngineInstance> = this.#environment.engines.values()): void {
    for (const instance of instances) {
      this.#measure(instance.name);
      this.#schedule(instance);
    }
  }

  /** How long the instance's oldest unfinished work has been due, or its current call has been running. */
  backlogMs(name: string): number {
    const { engines, clock } = this.#environment;
    const instance = engines.get(name);
    const now = clock.monotonic();
    const dueSince = (instance && this.#dueSince.get(instance)) ?? now;
    return Math.max(now - dueSince, this.lanes.sinceProgressMs().get(name) ?? 0);
  }

  #measure(name: string): void {
    if (this.#measured.has(name)) return;
    this.#measured.add(name);
    this.#environment.metrics.gauge(
      'robust_maintenance_backlog_seconds',
      'How long the oldest deletion or rewrite of an engine instance has been waiting',
      () => this.backlogMs(name) / 1000,
      { instance: name },
    );
  }

  #schedule(instance: EngineInstance): void {
    this.lanes.add(instance.name, instance, () => this.#maintain(instance));
  }

  async #maintain(instance: EngineInstance): Promise<void> {
    const { clock, logger, tuning } = this.#environment;
    const { name, engine } = instance;
    let left: UnfinishedMaintenance | undefined;
    try {
      await engine.maintain?.({
        requestBudget: MAINTENANCE_REQUESTS,
        signal: this.#signal,
        configs: this.#configs(name),
        eraseWithinMs: tuning.eraseWithinMs ?? DEFAULT_ERASE_WITHIN_MS,
        unfinished: (work) => {
          left = work;
        },
      });
    } catch (error) {
      if (!isStorageError(error, 'CLOSED')) logger.warn({ engine: name, err: error }, 'engine maintenance failed');
      if (!this.#dueSince.has(instance)) this.#dueSince.set(instance, clock.monotonic());
      return;
    }
    if (left === undefined) this.#dueSince.delete(instance);
    else this.#dueSince.set(instance, clock.monotonic() - left.waitedMs);
    if (left?.canContinue === true) this.#schedule(instance);
  }
}

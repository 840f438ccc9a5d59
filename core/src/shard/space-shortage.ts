import type { EngineInstance } from '../engine/instance.ts';
import type { Cluster } from '../membership/cluster.ts';
import type { Clock } from '../runtime/world.ts';

/** The first deletion ends the state `full`. Without this delay, producers would fill the disk again at once. */
const LINGER_MS = 30_000;

interface SpaceShortageOptions {
  readonly engines: ReadonlyMap<string, EngineInstance>;
  readonly cluster: Cluster | undefined;
  readonly clock: Clock;
}

/** Tracks the instances on which deleted records must give up their space without the usual delays. */
export class SpaceShortage {
  readonly #options: SpaceShortageOptions;
  /** By instance, in monotonic ms. */
  readonly #endsAt = new Map<string, number>();

  constructor(options: SpaceShortageOptions) {
    this.#options = options;
  }

  get affectsAny(): boolean {
    return this.#endsAt.size > 0;
  }

  affects(instance: string): boolean {
    return this.#endsAt.has(instance);
  }

  /** Also true for a disk while that of another node may be full. */
  affectsOnAnyNode(instance: string): boolean {
    const found = this.#options.engines.get(instance);
    return this.affects(instance) || (found !== undefined && isOnDisk(found) && this.#isAnyDiskImpaired);
  }

  /** A full node gives up its shards, so other nodes delete its replicas. */
  get #isAnyDiskImpaired(): boolean {
    const { cluster } = this.#options;
    return [...(cluster?.nodes() ?? [])].some(([id]) => cluster?.impairmentOf(Number(id)) === 'disk');
  }

  /** A full store takes no manifest, so deleted and expired records must leave it although the last one lists them. */
  isStoreFull(instance: string): boolean {
    const found = this.#options.engines.get(instance);
    return this.affects(instance) && found !== undefined && isStore(found);
  }

  /** Call periodically. */
  update(): void {
    const { engines, clock } = this.#options;
    const now = clock.monotonic();
    for (const [name, endsAt] of this.#endsAt) if (endsAt <= now) this.#endsAt.delete(name);
    // instances usually share a disk, and an idle one does not notice that it is full
    const isOwnDiskFull = [...engines.values()].some((one) => isOnDisk(one) && one.health.status === 'full');
    const isAnyDiskImpaired = this.#isAnyDiskImpaired;
    for (const instance of engines.values()) {
      const isFull = isOnDisk(instance) ? isOwnDiskFull : instance.health.status === 'full';
      if (isFull || (isAnyDiskImpaired && instance.capabilities.durability === 'quorum'))
        this.#endsAt.set(instance.name, now + LINGER_MS);
    }
  }
}

function isOnDisk(instance: EngineInstance): boolean {
  return instance.capabilities.durability !== 'none' && !isStore(instance);
}

export function isStore({ capabilities, engine }: EngineInstance): boolean {
  return capabilities.durability === 'object-store' || engine.shelf !== undefined;
}

import {
  type EngineDefinition,
  noopMetrics,
  openStorage,
  type Shard,
  type Storage,
  silentLogger,
  systemClock,
  systemRandom,
  type TopicSettings,
} from '@robustmq/core';
import { NO_ARCHIVE } from '@robustmq/core/internal/topics';
import type { ShardHarness } from './check.ts';
import { SeverableMeta } from './severable-meta.ts';
import { type EngineWorld, openWorld, type WorldOptions } from './world.ts';

export interface ShardWorldOptions extends WorldOptions {
  /** Segment size. It is small so that the checks cross many segment boundaries. */
  readonly segmentBytes?: number;
}

/**
 * Opens a harness for one shard: core's storage layer with a single-shard topic, on an engine opened by
 * {@link openWorld}.
 */
export async function openShardWorld(definition: EngineDefinition, options: ShardWorldOptions): Promise<ShardHarness> {
  return await shardOn(await openWorld(definition, options), options.segmentBytes);
}

/**
 * Like {@link openShardWorld}, but on an engine harness (`world`) that is already open. Disposing the result also
 * disposes `world`.
 */
export async function shardOn(world: EngineWorld, segmentBytes: number = 64 * 1024): Promise<ShardHarness> {
  const shards = new ShardWorld(world, segmentBytes);
  try {
    await shards.start();
  } catch (error) {
    await shards.dispose();
    throw error;
  }
  return shards;
}

class ShardWorld implements ShardHarness {
  readonly #world: EngineWorld;
  readonly #segmentBytes: number;
  #running: RunningShard | undefined;
  readonly #abandoned: Storage[] = [];

  constructor(world: EngineWorld, segmentBytes: number) {
    this.#world = world;
    this.#segmentBytes = segmentBytes;
  }

  get shard(): Shard {
    return this.#current.shard;
  }

  get canCrash(): boolean {
    return this.#world.canCrash;
  }

  async start(): Promise<void> {
    const meta = new SeverableMeta(this.#world.meta);
    const storage = await openStorage({
      nodeId: 1,
      meta,
      engines: new Map([[this.#world.instance.name, this.#world.instance]]),
      policy: { rules: [], defaults: this.#settings(), autoCreate: true },
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      metrics: noopMetrics,
    });
    const topic = await storage.ensureTopic('proven');
    this.#running = { storage, meta, shard: storage.shard(topic, 0) };
  }

  async reopen({ crash }: { readonly crash: boolean }): Promise<void> {
    const { storage, meta } = this.#current;
    this.#running = undefined;
    if (crash) {
      meta.cut();
      this.#abandoned.push(storage);
    } else {
      await storage.drain();
      await storage.close();
    }
    await this.#world.reopen({ crash });
    await this.start();
  }

  async takeOver(): Promise<Shard> {
    const { storage, meta, shard } = this.#current;
    this.#running = undefined;
    meta.cut();
    this.#abandoned.push(storage);
    await this.start();
    return shard;
  }

  async dispose(): Promise<void> {
    await this.#running?.storage.close();
    // do not await yet: an abandoned storage layer may be waiting for an engine that has lost Meta, and that wait only
    // ends when the engine is closed
    const closing = this.#abandoned.map((storage) => storage.close().catch(() => {}));
    await this.#world.dispose();
    await Promise.all(closing);
  }

  get #current(): RunningShard {
    if (this.#running === undefined) throw new Error('the world is closed');
    return this.#running;
  }

  #settings(): TopicSettings {
    return {
      engine: this.#world.instance.name,
      engineSettings: {},
      shards: 1,
      retention: { ms: -1, bytes: -1 },
      segment: { bytes: this.#segmentBytes, ms: 3_600_000 },
      cleanup: 'delete',
      deleteRetentionMs: 86_400_000,
      minCompactionLagMs: 0,
      minDirtyRatio: 0.5,
      maxMessageBytes: Math.min(this.#world.instance.capabilities.maxBatchBytes, 1024 * 1024),
      archive: { to: NO_ARCHIVE, after: 600_000, keepLocal: 3_600_000 },
    };
  }
}

interface RunningShard {
  readonly storage: Storage;
  readonly meta: SeverableMeta;
  readonly shard: Shard;
}

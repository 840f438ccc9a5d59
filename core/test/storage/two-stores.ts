import { type EngineCapabilities, type EngineDefinition, type Shard, type Storage, StorageError } from '@robustmq/core';
import type { EngineInstance } from '@robustmq/core/internal/engine';
import { sleep } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { durableMemoryEngine } from './durable-memory-engine.ts';
import { openInstanceOf, openNode } from './harness.ts';

export const FAULTS = ['refuses', 'hangs', 'is slow'] as const;
export const SLOW_MS = 3000;
/** The engines for object stores retry a refused request for this long. */
const RETRY_TIMEOUT_MS = 30_000;
const FAULTY_METHODS = new Set<string | symbol>(['append', 'read', 'recover', 'openReader']);

interface Options {
  readonly claims?: Partial<EngineCapabilities>;
  readonly defaultEngine?: 'good' | 'bad';
}

/** A node on the virtual clock with the instances `good` and `bad`. Appends, reads and recovery on `bad` can fail. */
export class TwoStores {
  readonly clock = new VirtualClock();
  fault: (typeof FAULTS)[number] | undefined;
  slowMs = SLOW_MS;
  /** The reads that have reached `bad`. */
  reads = 0;
  storage!: Storage;
  readonly #options: Options;
  readonly #meta = new MemoryMeta();
  readonly #engines = new Map<string, EngineInstance>();
  #stuck: (() => void)[] = [];

  /** `claims` are those of `bad`. Internal topics are on the `defaultEngine`. */
  constructor(options: Options = {}) {
    this.#options = options;
  }

  /** A second call restarts the node as after a crash. */
  async start(): Promise<this> {
    if (this.#engines.size > 0) await this.close();
    const { claims, defaultEngine = 'good' } = this.#options;
    const bad = this.withFaults(durableMemoryEngine(claims));
    for (const [name, definition] of Object.entries({ good: durableMemoryEngine(), bad }))
      if (!this.#engines.has(name))
        this.#engines.set(name, await openInstanceOf(definition, name, this.#meta, undefined, this.clock));
    const parts = { meta: this.#meta, engines: this.#engines, clock: this.clock };
    ({ storage: this.storage } = await openNode({ ...parts, defaults: { engine: defaultEngine } }));
    return this;
  }

  withFaults(sound: EngineDefinition): EngineDefinition {
    return { ...sound, open: async (ctx) => this.#faulty(await sound.open(ctx)) };
  }

  /** Creates a topic that is named after its instance. */
  async topic(engine: 'good' | 'bad', shards = 1): Promise<readonly Shard[]> {
    const overrides = { engine, shards, segment: { bytes: 64 * 1024 * 1024 } };
    return this.storage.shards(await this.storage.createTopic(engine, { overrides }));
  }

  shards(name: string): readonly Shard[] {
    const topic = this.storage.topic(name);
    return topic === undefined ? [] : this.storage.shards(topic);
  }

  /** The store comes back, and completes the calls that wait for it. */
  heal(): void {
    this.fault = undefined;
    for (const resume of this.#stuck.splice(0)) resume();
  }

  /** Advances the clock until the work is done. @throws if that takes longer than `ms` */
  async within<T>(ms: number, work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    for (let passed = 0; ; passed += 50) {
      // paced work yields to the event loop
      for (let turn = 0; turn < 20 && !isDone; turn++) await this.clock.advance(0);
      if (isDone) return work;
      if (passed >= ms) throw new Error(`not done after ${ms} ms`);
      await this.clock.advance(50);
    }
  }

  /** Advances the clock once the calls made so far have started. */
  pass(ms: number): Promise<void> {
    return this.within(ms, sleep({ clock: this.clock }, ms));
  }

  async close(): Promise<void> {
    await this.within(10_000, this.storage.close());
  }

  #faulty<T extends object>(target: T): T {
    return new Proxy(target, {
      get: (_, name) => {
        const member: unknown = Reflect.get(target, name);
        if (typeof member !== 'function') return member;
        const returnsSegment = name === 'create' || name === 'openReader';
        if (!FAULTY_METHODS.has(name) && !returnsSegment) return member.bind(target);
        return async (...args: unknown[]) => {
          if (name === 'read') this.reads++;
          if (FAULTY_METHODS.has(name)) await this.#delay();
          const result = await Reflect.apply(member, target, args);
          return returnsSegment ? this.#faulty(result) : result;
        };
      },
    });
  }

  async #delay(): Promise<void> {
    const { fault } = this;
    if (fault === undefined) return;
    await new Promise<void>((resolve) => {
      this.#stuck.push(resolve);
      if (fault !== 'hangs') this.clock.timer(fault === 'refuses' ? RETRY_TIMEOUT_MS : this.slowMs, resolve);
    });
    if (this.fault === 'refuses')
      throw new StorageError('STORE_UNAVAILABLE', 'connection refused', { outcome: 'unknown' });
  }
}

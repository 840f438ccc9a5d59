import {
  type EngineDefinition,
  type Meta,
  type Shard,
  StorageError,
  type StorageOptions,
  systemClock,
  type TopicSettings,
} from '@robustmq/core';
import type { EngineInstance } from '@robustmq/core/internal/engine';
import { MemoryMeta } from '@robustmq/core/testing';
import { Moves } from '../../src/archive/moves/moves.ts';
import type { LogShard } from '../../src/shard/shard.ts';
import { upkeep } from '../../src/shard/upkeep/upkeep.ts';
import { durableMemoryEngine } from './durable-memory-engine.ts';
import { batch, type Node, openInstanceOf, openMemoryInstance, openNode, readAll, shardOf } from './harness.ts';

export const MINUTE = 60_000;

/** Counts the steps at which a run can crash: Meta commits and mutating engine calls. */
export class Steps {
  count = 0;
  /**
   * The step at which the process dies: either before it is applied, or after it is applied but before the caller gets
   * the result.
   */
  crashAt: { readonly step: number; readonly applied: boolean } | undefined;
  crashed = false;
  /** Resolves at the crash. */
  readonly crash = Promise.withResolvers<void>();

  async take<T>(run: () => Promise<T>): Promise<T> {
    if (this.crashed) throw crashedError();
    const step = ++this.count;
    const isLast = step === this.crashAt?.step;
    if (isLast && this.crashAt?.applied === false) {
      this.crashed = true;
      this.crash.resolve();
      throw crashedError();
    }
    const result = await run();
    if (isLast) {
      this.crashed = true;
      this.crash.resolve();
      throw crashedError();
    }
    if (this.crashed) throw crashedError();
    return result;
  }
}

function crashedError(): StorageError {
  return new StorageError('META_UNAVAILABLE', 'the process is dead');
}

/** A node with a hot engine, two cold engines, a non-durable engine, and a clock that tests can shift. */
export class ArchiveWorld {
  readonly clock = { shift: 0, ...systemClock, wall: () => systemClock.wall() + this.clock.shift };
  readonly meta: Meta = new MemoryMeta();
  readonly instances: ReadonlyMap<string, EngineInstance>;
  readonly #defaults: Partial<TopicSettings>;
  steps = new Steps();
  node: Node | undefined;
  /** Overrides the event loop utilization from the next start on. */
  busy: (() => number) | undefined;

  private constructor(instances: ReadonlyMap<string, EngineInstance>, defaults: Partial<TopicSettings>) {
    this.instances = instances;
    this.#defaults = defaults;
  }

  static async open(
    defaults: Partial<TopicSettings>,
    definitionOf: (name: string) => EngineDefinition = () => durableMemoryEngine(),
  ): Promise<ArchiveWorld> {
    const meta = new MemoryMeta();
    const instances = new Map<string, EngineInstance>();
    for (const name of ['hot', 'cold', 'other'])
      instances.set(name, await openInstanceOf(definitionOf(name), name, meta));
    instances.set('fleeting', await openMemoryInstance('fleeting', meta));
    const world = new ArchiveWorld(instances, { engine: 'hot', ...defaults });
    await world.start();
    return world;
  }

  /** No background work runs unless `tuning` enables it. */
  async start(tuning: StorageOptions['tuning'] = {}): Promise<void> {
    const steps = new Steps();
    this.steps = steps;
    const meta: Meta = {
      get: (key) => (steps.crashed ? Promise.reject(crashedError()) : this.meta.get(key)),
      list: (options) => (steps.crashed ? Promise.reject(crashedError()) : this.meta.list(options)),
      watch: (options) => this.meta.watch(options),
      commitEach: (mutations) => steps.take(() => this.meta.commitEach(mutations)),
      commit: (mutation) => steps.take(() => this.meta.commit(mutation)),
    };
    const engines = new Map([...this.instances].map(([name, instance]) => [name, withStepCounting(instance, steps)]));
    this.node = await openNode({
      meta,
      engines,
      clock: this.clock,
      ...(this.busy === undefined ? {} : { busy: this.busy }),
      tuning: { maintenanceIntervalMs: 3_600_000, deleteGraceMs: 0, ...tuning },
      defaults: this.#defaults,
    });
  }

  async restart(tuning: StorageOptions['tuning'] = {}): Promise<void> {
    await this.node?.close();
    await this.start(tuning);
  }

  async shard(): Promise<LogShard> {
    if (this.node === undefined) throw new Error('the node is not open');
    return (await shardOf(this.node.storage, 't')) as LogShard; // created by this adapter
  }

  /** Appends one record per segment. */
  async fill(from: number, count: number): Promise<void> {
    const shard = await this.shard();
    for (let i = from; i < from + count; i++) {
      await shard.append([batch([`v${i}`])]);
      await shard.log.rollNow();
    }
  }

  /** Runs several rounds of the background loops. */
  async rounds(count = 4): Promise<void> {
    const { log } = await this.shard();
    await log.opened();
    for (let i = 0; i < count; i++) {
      await upkeep(log).catch(() => {}); // the real loops only log this error
      for (let progressed = true; progressed;)
        progressed = await log
          .part(Moves)
          .next(() => {})
          .catch(() => false);
    }
  }

  /**
   * Describes the chain, such as `0-1 hot`. Segments awaiting deletion are prefixed: `~` for a copy that readers may
   * use, `-` otherwise.
   */
  async chain(): Promise<string[]> {
    const { log } = await this.shard();
    await log.opened();
    const text = (row: { base: number; end: number; instance: string }) => `${row.base}-${row.end} ${row.instance}`;
    return [...log.rows.map(text), ...log.deleting.map((row) => `${row.kept === true ? '~' : '-'}${text(row)}`)];
  }

  /** Lists ids that are in an engine but not in the chain. */
  async leaked(): Promise<string[]> {
    const { log } = await this.shard();
    const known = new Set(
      [...log.rows, ...log.deleting, ...(log.open === undefined ? [] : [log.open.row])].map((row) => row.id),
    );
    const found: string[] = [];
    for (const [name, { engine }] of this.instances)
      for (const id of await engine.list({ prefix: '', limit: 1000 })) if (!known.has(id)) found.push(`${name} ${id}`);
    return found;
  }

  async read(): Promise<string[]> {
    return readAll((await this.shard()) as Shard);
  }

  async close(): Promise<void> {
    await this.node?.close();
  }
}

/** Counts mutating calls as steps, and makes reads fail after the crash. */
function withStepCounting(instance: EngineInstance, steps: Steps): EngineInstance {
  const engine = new Proxy(instance.engine, {
    get: (target, name) => {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]) => {
        // every engine method returns a promise
        const call = () => Reflect.apply(member, target, args) as Promise<unknown>;
        if (MUTATING_METHODS.has(name)) return steps.take(call);
        return steps.crashed ? Promise.reject(crashedError()) : call();
      };
    },
  });
  return new Proxy(instance, { get: (target, name) => (name === 'engine' ? engine : Reflect.get(target, name)) });
}

const MUTATING_METHODS: ReadonlySet<string | symbol> = new Set(['ingest', 'delete', 'create', 'recover']);

import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type Clock,
  decodeRecords,
  type EngineDefinition,
  forEachBatch,
  isStorageError,
  type Meta,
  nodeFileSystem,
  noopMetrics,
  type OpenEngineInstance,
  openInstance,
  StorageError,
  silentLogger,
  systemClock,
  systemRandom,
  type TopicOverrides,
} from '@robustmq/core';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import localFile from '@robustmq/engine-local-file';
import { expect, it } from 'vitest';
import { Moves } from '../../src/archive/moves/moves.ts';
import type { LogShard } from '../../src/shard/shard.ts';
import { upkeep } from '../../src/shard/upkeep/upkeep.ts';
import directory from '../archive/directory-engine.ts';
import { batch, type Node, openNode, shardOf } from './harness.ts';

const SEEDS = Number(process.env.CHAOS_SEEDS ?? 6);
const FIRST_SEED = Number(process.env.CHAOS_SEED ?? 1);
const STEPS = 120;
const MINUTE = 60_000;

/** Real engines on real files. Of the two archive targets, `cold` and `shelved`, only `shelved` keeps manifests. */
const ENGINES: Readonly<Record<string, EngineDefinition>> = {
  hot: localFile as EngineDefinition,
  cold: localFile as EngineDefinition,
  shelved: directory as EngineDefinition,
};

/** Topic changes that an operator may make during the run. */
const ALTERATIONS: readonly TopicOverrides[] = [
  { archive: { to: 'cold' } },
  { archive: { to: 'shelved' } },
  { archive: { to: 'none' } },
  { archive: { to: 'shelved', keepLocal: 0 } },
  { archive: { to: 'cold', keepLocal: 40 * MINUTE } },
];

class World {
  readonly random: SeededRandom;
  readonly folder: string;
  readonly meta: Meta = new MemoryMeta();
  readonly clock: Clock & { shift: number };
  faultsDisabled = true;
  node: Node | undefined;
  #instances = new Map<string, OpenEngineInstance>();
  /** Acknowledged values, by offset. */
  readonly acknowledged = new Map<number, string>();
  /** Values whose append has an unknown outcome. */
  readonly outcomeUnknown = new Set<string>();
  #sent = 0;

  constructor(seed: number, folder: string) {
    this.random = new SeededRandom(seed);
    this.folder = folder;
    const clock = {
      shift: 0,
      wall: () => systemClock.wall() + clock.shift,
      monotonic: () => systemClock.monotonic() + clock.shift,
      timer: systemClock.timer,
    };
    this.clock = clock;
  }

  async start(): Promise<void> {
    for (const [name, definition] of Object.entries(ENGINES)) {
      if (this.#instances.has(name)) continue;
      const dir = join(this.folder, name);
      await mkdir(dir, { recursive: true });
      const instance = await openInstance(definition, {
        instance: name,
        dir,
        config: name === 'shelved' ? { path: dir } : { dir, logFileBytes: 1024 * 1024, logFiles: 4 },
        fs: nodeFileSystem,
        lock: lockDirectory,
        clock: systemClock,
        random: systemRandom,
        logger: silentLogger,
        metrics: noopMetrics,
        meta: this.meta,
        signal: new AbortController().signal,
      });
      this.#instances.set(name, instance);
    }
    const engines = new Map([...this.#instances].map(([name, instance]) => [name, this.#withFaults(instance)]));
    this.node = await openNode({
      meta: this.#faultyMeta(),
      engines,
      clock: this.clock,
      tuning: { maintenanceIntervalMs: 3_600_000, manifestIntervalMs: 10, deleteGraceMs: 1000 },
      defaults: { engine: 'hot', archive: { to: 'cold', after: 10 * MINUTE, keepLocal: 30 * MINUTE } },
    });
  }

  /** Crashes and restarts the storage layer, and sometimes the engines too. */
  async restart(): Promise<void> {
    await this.node?.close();
    if (this.random.next() < 0.4) await this.closeEngines();
    await this.start();
  }

  async closeEngines(): Promise<void> {
    for (const instance of this.#instances.values()) await instance.close();
    this.#instances = new Map();
  }

  async shard(): Promise<LogShard> {
    if (this.node === undefined) throw new Error('the node is not open');
    return (await shardOf(this.node.storage, 't')) as LogShard; // created by this adapter
  }

  async append(): Promise<void> {
    const values = Array.from({ length: 1 + Math.floor(this.random.next() * 3) }, () => `v${this.#sent++}`);
    try {
      const { base } = await (await this.shard()).append([batch(values)]);
      for (const [i, value] of values.entries()) {
        expect(this.acknowledged.has(base + i), `offset ${base + i} is assigned only once`).toBe(false);
        this.acknowledged.set(base + i, value);
      }
    } catch (error) {
      if (!isStorageError(error)) throw error;
      if (error.outcome === 'unknown') for (const value of values) this.outcomeUnknown.add(value);
    }
    if (this.random.next() < 0.6) await (await this.shard()).log.rollNow().catch(() => {});
  }

  /** Runs one round of the background loops. */
  async round(): Promise<void> {
    const { log } = await this.shard();
    await log.opened().catch(() => {});
    await upkeep(log).catch(() => {}); // the real loops only log this error
    for (let progressed = true; progressed;)
      progressed = await log
        .part(Moves)
        .next(() => {})
        .catch(() => false);
  }

  /** Compares the stored records with the acknowledged ones. */
  async check(): Promise<void> {
    const shard = await this.shard();
    const { logStart } = await shard.offsets();
    const seen = new Map<number, string>();
    for (let at = logStart; ;) {
      const { chunks, next } = await shard.read(at, { maxBytes: 1 + Math.floor(this.random.next() * 500) });
      for (const chunk of chunks)
        forEachBatch(chunk, (header, position) => {
          for (const { offset, value } of decodeRecords(chunk.subarray(position, position + header.bytes)))
            if (offset >= at) seen.set(offset, Buffer.from(value ?? '').toString());
        });
      if (next === at) break;
      at = next;
    }
    for (const [offset, value] of this.acknowledged)
      if (offset >= logStart) expect(seen.get(offset), `offset ${offset}`).toBe(value);
    const values = [...seen.values()];
    expect(new Set(values).size, 'no value is stored twice').toBe(values.length);
    for (const [offset, value] of seen)
      if (!this.acknowledged.has(offset)) expect(this.outcomeUnknown.has(value), `${value} at ${offset}`).toBe(true);
  }

  /** Lists ids that are in an engine but not in the chain, or the reverse. */
  async differences(): Promise<string[]> {
    const { log } = await this.shard();
    const rows = [...log.rows, ...log.deleting, ...(log.open === undefined ? [] : [log.open.row])];
    const inChain = new Set(
      rows.filter(({ state }) => state !== 'PREPARED').map(({ instance, id }) => `${instance} ${id}`),
    );
    const inEngines = new Set<string>();
    for (const [name, { engine }] of this.#instances)
      for (const id of await engine.list({ prefix: '', limit: 1000 })) inEngines.add(`${name} ${id}`);
    return [
      ...[...inChain].filter((name) => !inEngines.has(name)),
      ...[...inEngines].filter((name) => !inChain.has(name)),
    ];
  }

  #chance(probability: number): boolean {
    return !this.faultsDisabled && this.random.next() < probability;
  }

  #faultyMeta(): Meta {
    const { meta } = this;
    return {
      get: (key) => meta.get(key),
      list: (options) => meta.list(options),
      watch: (options) => meta.watch(options),
      commitEach: (mutations) => meta.commitEach(mutations),
      commit: async (mutation) => {
        if (this.#chance(0.05)) throw new StorageError('META_UNAVAILABLE', 'it does not answer');
        const result = await meta.commit(mutation);
        if (this.#chance(0.05)) throw new StorageError('META_UNAVAILABLE', 'the reply was lost');
        return result;
      },
    };
  }

  /** Makes calls fail at random, before or after they take effect. */
  #withFaults(instance: OpenEngineInstance): OpenEngineInstance {
    const lost = (): StorageError => new StorageError('IO_ERROR', 'the connection broke', { retryable: true });
    const withFaults =
      (call: (...args: unknown[]) => Promise<unknown>, probability: number) =>
      async (...args: unknown[]) => {
        if (this.#chance(probability)) throw lost();
        const result = await call(...args);
        if (this.#chance(probability)) throw lost();
        return result;
      };
    const wrapMembers = <T extends object>(target: T, failureRates: Readonly<Record<string, number>>): T =>
      new Proxy(target, {
        get: (_, name) => {
          const member: unknown = Reflect.get(target, name);
          if (name === 'shelf' && typeof member === 'object' && member !== null)
            return wrapMembers(member, { place: 0.05, putManifest: 0.1, deleteManifest: 0.05 });
          if (typeof member !== 'function') return member;
          const probability = failureRates[String(name)];
          const call = (...args: unknown[]) => Reflect.apply(member, target, args);
          return probability === undefined ? call : withFaults(call, probability);
        },
      });
    const engine = wrapMembers(instance.engine, { ingest: 0.1, delete: 0.1, openReader: 0.03 });
    return new Proxy(instance, { get: (target, name) => (name === 'engine' ? engine : Reflect.get(target, name)) });
  }
}

const seeds = Array.from({ length: SEEDS }, (_, i) => FIRST_SEED + i);
it.each(seeds)(
  'archiving under random faults, seed %i: nothing is lost, duplicated, renumbered or leaked',
  async (seed) => {
    const folder = await mkdtemp(join(tmpdir(), 'robust-archive-'));
    const world = new World(seed, folder);
    try {
      await world.start();
      await world.shard(); // creates the topic
      world.faultsDisabled = false;
      for (let step = 0; step < STEPS; step++) {
        const chance = world.random.next();
        if (chance < 0.4) await world.append();
        else if (chance < 0.6) await world.round();
        else if (chance < 0.8) world.clock.shift += Math.floor(world.random.next() * 15 * MINUTE);
        else if (chance < 0.87) await world.check().catch(ignoreStorageError);
        else if (chance < 0.9) await trimSome(world);
        else if (chance < 0.95) await world.restart();
        else await alter(world);
      }
      world.faultsDisabled = true;
      await world.restart();
      await world.check();
      for (let round = 0; round < 12; round++) {
        world.clock.shift += 30 * MINUTE;
        await world.append();
        await world.round();
        await new Promise<void>((resolve) => systemClock.timer(15, resolve)); // a background loop writes the manifests
      }
      await world.check();
      world.clock.shift += 120 * MINUTE;
      await expect
        .poll(
          async () => {
            await world.round();
            return world.differences();
          },
          { timeout: 10_000 },
        )
        .toEqual([]);
      await world.check();
    } finally {
      await world.node?.close();
      await world.closeEngines();
      await rm(folder, { recursive: true, force: true });
    }
  },
  60_000,
);

/** Ignores storage errors: a read may fail, but must never return wrong data. */
function ignoreStorageError(error: unknown): void {
  if (!isStorageError(error)) throw error;
}

async function trimSome(world: World): Promise<void> {
  const shard = await world.shard();
  try {
    const { logStart, committed } = await shard.offsets();
    await shard.trim(logStart + Math.floor(world.random.next() * 0.3 * (committed - logStart)));
  } catch (error) {
    ignoreStorageError(error);
  }
}

async function alter(world: World): Promise<void> {
  const change = ALTERATIONS[Math.floor(world.random.next() * ALTERATIONS.length)] ?? {};
  await world.shard();
  await world.node?.storage.alterTopic('t', change, { allowWeakerDurability: true }).catch(ignoreStorageError);
}

import {
  type Clock,
  type EngineContext,
  type Meta,
  noopMetrics,
  type StorageEngine,
  StorageError,
  silentLogger,
} from '@robustmq/core';
import type { SeededRandom } from '@robustmq/core/internal/testing';
import { ENGINE_CONTEXT_DEFAULTS } from '@robustmq/core/internal/testing';
import type { ObjectBackend } from '../../src/backend.ts';
import type { ObjectSettings } from '../../src/settings.ts';
import { backendOf, fileBackendOf } from '../support/backend.ts';
import type { Bucket } from '../support/bucket.ts';
import { type FaultProfile, NO_FAULTS } from '../support/fault-profile.ts';
import { MemoryFiles } from '../support/memory-files.ts';
import { MemoryStore, type MemoryStoreOptions } from '../support/memory-store.ts';
import { settingsOf } from '../support/settings.ts';

/** Opens the real engine or a mutant. */
export type OpenEngine = (ctx: EngineContext<ObjectSettings>, backend: ObjectBackend) => Promise<StorageEngine>;

export const ORPHAN_GRACE_MS = 120_000;

/** Late objects arrive up to `lateMs` after their writer gave up, which is less than the orphan grace period. */
export const FAULT_PROFILE: FaultProfile = {
  delayMs: 60,
  turns: 3,
  lost: 0.03,
  replyLost: 0.04,
  late: 0.03,
  lateMs: 60_000,
  slowDown: 0.02,
  server: 0.02,
  truncated: 0.01,
};

const SETTINGS: Partial<ObjectSettings> = {
  flushIntervalMs: 40,
  idleFlushMs: 5,
  patienceMs: 1500,
  requestTimeoutMs: 400,
  uploads: 3,
  cacheBytes: 8 * 1024 * 1024,
  readAheadPieces: 1,
  orphanGraceMs: ORPHAN_GRACE_MS,
};

/**
 * The fraction of processes that upload images in parts. The other processes share objects or put each image in one
 * request.
 */
const MULTIPART_FRACTION = 0.5;
export const PART_BYTES = 600;
/** Long enough for another process to compact a segment between the read of its row and the listing of its runs. */
const SLOW_LIST_MS = 2000;

export interface ProcessWorld {
  readonly clock: Clock;
  readonly bucket: Bucket;
  readonly meta: Meta;
  readonly conditionalCreates: NonNullable<MemoryStoreOptions['conditionalCreates']>;
  readonly open: OpenEngine;
  /** If set, the store is a file store with files of this size. */
  readonly fileBytes: number | undefined;
  /** Returns an independent random generator. */
  fork(): SeededRandom;
}

/** One process of a node, with its own connections to the store and to Meta. */
export class Process {
  readonly node: number;
  readonly engine: StorageEngine;
  readonly #store: MemoryStore;
  readonly #meta: FlakyMeta;
  isDead = false;

  private constructor(node: number, engine: StorageEngine, store: MemoryStore, meta: FlakyMeta) {
    this.node = node;
    this.engine = engine;
    this.#store = store;
    this.#meta = meta;
  }

  static async start(world: ProcessWorld, node: number, withoutFaults = false): Promise<Process> {
    const { clock, bucket, conditionalCreates, fileBytes } = world;
    const connection = {
      bucket,
      clock,
      random: world.fork(),
      weather: withoutFaults ? NO_FAULTS : FAULT_PROFILE,
      conditionalCreates,
      requestTimeoutMs: 400,
    };
    const files = fileBytes === undefined ? undefined : new MemoryFiles(connection);
    const store = files ?? new MemoryStore(connection);
    const meta = new FlakyMeta(world.meta, clock, world.fork());
    if (withoutFaults) meta.calm();
    const engine = await world.open(
      {
        ...ENGINE_CONTEXT_DEFAULTS,
        instance: 'model',
        node,
        dir: '/nowhere',
        config: settingsOf({
          ...SETTINGS,
          ...(world.fork().next() < MULTIPART_FRACTION ? { partBytes: PART_BYTES } : {}),
        }),
        // the engine uses no files
        fs: undefined as never,
        lock: () => Promise.reject(new Error('it locks nothing')),
        clock,
        random: world.fork(),
        logger: silentLogger,
        metrics: noopMetrics,
        meta,
        health: () => {},
        usage: () => {},
        signal: new AbortController().signal,
      },
      files === undefined ? backendOf(store) : fileBackendOf(files, fileBytes ?? 0),
    );
    return new Process(node, engine, store, meta);
  }

  /** Simulates kill -9: the process sends and receives nothing more, but in-flight requests continue. */
  kill(): void {
    this.isDead = true;
    this.#store.down = true;
    this.#meta.cut();
  }

  calm(): void {
    this.#store.weather = NO_FAULTS;
    this.#meta.calm();
  }
}

/**
 * Meta behind an unreliable network: requests and replies get lost, and a request may be applied long after its caller
 * gave up.
 */
class FlakyMeta implements Meta {
  readonly #inner: Meta;
  readonly #clock: Clock;
  readonly #random: SeededRandom;
  #lossRate = 0.06;
  #isCut = false;

  constructor(inner: Meta, clock: Clock, random: SeededRandom) {
    this.#inner = inner;
    this.#clock = clock;
    this.#random = random;
  }

  cut(): void {
    this.#isCut = true;
  }

  calm(): void {
    this.#lossRate = 0;
  }

  get: Meta['get'] = (key) => this.#callWithFaults(() => this.#inner.get(key));
  list: Meta['list'] = (options) => this.#callWithFaults(() => this.#inner.list({ ...options, limit: 7 }), true);
  commit: Meta['commit'] = (mutation) => this.#callWithFaults(() => this.#inner.commit(mutation));
  commitEach: Meta['commitEach'] = (mutations) => this.#callWithFaults(() => this.#inner.commitEach(mutations));
  watch: Meta['watch'] = (options) => this.#inner.watch(options);

  async #callWithFaults<T>(call: () => Promise<T>, isList = false): Promise<T> {
    const roll = this.#random.next();
    const isSlow = isList && this.#random.next() < this.#lossRate * 2;
    await this.#pause(this.#random.next() * (isSlow ? SLOW_LIST_MS : 12));
    if (this.#isCut || roll < this.#lossRate) throw unavailable('the request was lost');
    // a request may still be applied after its caller gave up
    if (roll > 1 - this.#lossRate / 2) {
      this.#clock.timer(this.#random.next() * 5000, () => void call().catch(() => {}));
      throw unavailable('no answer in time');
    }
    const value = await call();
    await this.#pause(this.#random.next() * 6);
    if (this.#isCut || roll > 1 - 1.5 * this.#lossRate) throw unavailable('the reply was lost');
    return value;
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#clock.timer(ms, resolve));
  }
}

function unavailable(why: string): StorageError {
  return new StorageError('META_UNAVAILABLE', why);
}

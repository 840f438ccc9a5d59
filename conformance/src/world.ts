import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type Clock,
  type EngineContext,
  type EngineDefinition,
  type FileSystem,
  type Meta,
  nodeFileSystem,
  noopMetrics,
  type OpenEngineInstance,
  openInstance,
  type StorageEngine,
  silentLogger,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import { metaOfInstance } from '@robustmq/core/internal/engine';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { FaultPlan, faultyFileSystem } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import type { EngineFactory, EngineHarness, ServiceControl } from './check.ts';
import type { FlakyLink } from './faults-net/flaky-link.ts';
import { SeverableMeta } from './severable-meta.ts';

/** An engine's context before `openInstance` completes it. */
type GivenContext = Omit<
  EngineContext,
  'currentConfig' | 'health' | 'isGone' | 'node' | 'registeredNodes' | 'traits' | 'usage'
>;

export interface WorldOptions extends ServiceControl {
  /** The instance's settings, with defaults filled in. */
  readonly config: unknown;
  /** A URL from which a child process can import the engine, for the kill checks. */
  readonly module?: string;
  /** @internal Leaves the engine closed, because it may not even open on a faulty store. */
  readonly withoutEngine?: boolean;
  /** Modifies the context that is passed to the instance. */
  readonly adjust?: (context: GivenContext) => GivenContext;
}

/** An engine instance that can be closed or crashed. */
export interface EngineWorld extends EngineHarness {
  readonly instance: OpenEngineInstance;
  /** Survives both a close and a crash. */
  readonly meta: Meta;
}

/** The external resources that an engine uses besides its directory and Meta. */
export interface ExternalStore {
  readonly link?: FlakyLink;
  /** Opens a connection for one start of the instance. */
  connect(): Promise<StoreConnection>;
  /** Settings for other instances, which share storage if and only if they share `meta`. */
  configOn(meta: Meta): unknown;
}

export interface StoreConnection {
  readonly config: unknown;
  /** Blocks all further traffic on this connection. */
  cut(): void;
  close(): Promise<void>;
}

/**
 * Opens a harness for an engine that stores its data on this machine: its own directory, the real clock and file
 * system, and an in-memory Meta.
 */
export function openWorld(definition: EngineDefinition, options: WorldOptions): Promise<EngineWorld> {
  const { config } = options;
  const reach: StoreConnection = { config, cut: () => {}, close: async () => {} };
  return openWorldWith(definition, options, { connect: async () => reach, configOn: () => config });
}

export async function openWorldWith(
  definition: EngineDefinition,
  options: Omit<WorldOptions, 'config'>,
  store: ExternalStore,
): Promise<EngineWorld> {
  const dir = await mkdtemp(join(tmpdir(), `robust-${definition.name}-`));
  const world = new World(definition, options, store, dir);
  try {
    if (options.withoutEngine !== true) await world.start();
  } catch (error) {
    await world.dispose();
    throw error;
  }
  return world;
}

const INSTANCE = 'proven';

class World implements EngineWorld {
  readonly #definition: EngineDefinition;
  readonly #options: Omit<WorldOptions, 'config'>;
  readonly #store: ExternalStore;
  readonly #dir: string;
  readonly meta: Meta = new MemoryMeta();
  readonly corrected: string[] = [];
  #running: RunningInstance | undefined;
  readonly #abandoned: RunningInstance[] = [];
  /** Store connections without an instance, such as those of failed starts. They are closed in `dispose`. */
  readonly #otherConnections: StoreConnection[] = [];

  constructor(definition: EngineDefinition, options: Omit<WorldOptions, 'config'>, store: ExternalStore, dir: string) {
    this.#definition = definition;
    this.#options = options;
    this.#store = store;
    this.#dir = dir;
  }

  get engine(): StorageEngine {
    return this.#current.instance.engine;
  }

  /**
   * False for an engine that is not durable: a simulated crash does not clear this process's memory, so it would show
   * nothing.
   */
  get canCrash(): boolean {
    return this.#definition.capabilities.durability !== 'none';
  }

  get instance(): OpenEngineInstance {
    return this.#current.instance;
  }

  get link(): FlakyLink | undefined {
    return this.#store.link;
  }

  get restartService(): ServiceControl['restartService'] {
    return this.#options.restartService;
  }

  get restartServiceAhead(): ServiceControl['restartServiceAhead'] {
    return this.#options.restartServiceAhead;
  }

  get workshop(): EngineFactory {
    return {
      definition: this.#definition,
      configOn: (meta) => this.#store.configOn(meta),
      module: this.#options.module,
      partOf: (meta) => metaOfInstance(meta, INSTANCE),
      open: async ({
        dir,
        meta,
        fs = nodeFileSystem,
        clock = systemClock,
        node = 1,
        config = this.#store.configOn(meta),
      }) => {
        const { instance, locks } = await this.#open({ dir, meta, fs, clock, config, node });
        return { instance, unlock: () => releaseAll(locks) };
      },
    };
  }

  async configOnLink(): Promise<unknown> {
    const reach = await this.#store.connect();
    this.#otherConnections.push(reach);
    return reach.config;
  }

  async start(): Promise<void> {
    const plan = new FaultPlan();
    const meta = new SeverableMeta(this.meta);
    const giveUp = new AbortController();
    const reach = await this.#store.connect();
    try {
      const opened = await this.#open({
        dir: join(this.#dir, 'instance'),
        meta,
        fs: faultyFileSystem(nodeFileSystem, plan),
        clock: systemClock,
        config: reach.config,
        signal: giveUp.signal,
      });
      this.#running = { ...opened, plan, meta, reach, giveUp };
    } catch (error) {
      // its requests may still be in flight
      this.#otherConnections.push(reach);
      throw error;
    }
  }

  async #open(given: OpenOptions): Promise<Pick<RunningInstance, 'instance' | 'locks'>> {
    const locks: { release(): Promise<void> }[] = [];
    await mkdir(given.dir, { recursive: true });
    const context = {
      instance: INSTANCE,
      lock: async (path: string) => {
        const lock = await lockDirectory(path);
        locks.push(lock);
        return lock;
      },
      random: systemRandom,
      logger: silentLogger,
      metrics: noopMetrics,
      signal: new AbortController().signal,
      ...given,
    };
    const instance = await openInstance(this.#definition, {
      ...(this.#options.adjust?.(context) ?? context),
      onCorrected: (what) => void this.corrected.push(what),
    });
    return { instance, locks };
  }

  async reopen({ crash }: { readonly crash: boolean }): Promise<void> {
    // undefined if the last start failed
    const running = this.#running;
    this.#running = undefined;
    if (running !== undefined && crash) {
      // from here on the instance can no longer change anything, and it is not notified
      running.meta.cut();
      running.reach.cut();
      await running.plan.cut();
      this.#abandoned.push(running);
      await releaseAll(running.locks);
    } else if (running !== undefined) await closeInstance(running);
    await this.start();
  }

  async dispose(): Promise<void> {
    try {
      if (this.#running !== undefined) await closeInstance(this.#running);
      // only to release threads and descriptors
      for (const running of this.#abandoned) {
        running.giveUp.abort();
        await closeInstance(running).catch(() => {});
      }
    } finally {
      for (const reach of this.#otherConnections) await reach.close();
      await rm(this.#dir, { recursive: true, force: true });
    }
  }

  get #current(): RunningInstance {
    if (this.#running === undefined) throw new Error('the world is closed');
    return this.#running;
  }
}

interface RunningInstance {
  readonly instance: OpenEngineInstance;
  readonly plan: FaultPlan;
  readonly meta: SeverableMeta;
  readonly reach: StoreConnection;
  readonly giveUp: AbortController;
  readonly locks: readonly { release(): Promise<void> }[];
}

interface OpenOptions {
  readonly dir: string;
  readonly meta: Meta;
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly config: unknown;
  readonly node?: number;
  readonly signal?: AbortSignal;
}

async function closeInstance({ instance, reach }: RunningInstance): Promise<void> {
  try {
    await instance.close();
  } finally {
    await reach.close();
  }
}

async function releaseAll(locks: readonly { release(): Promise<void> }[]): Promise<void> {
  for (const lock of locks) await lock.release();
}

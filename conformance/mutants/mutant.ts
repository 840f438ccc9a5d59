import {
  type EngineHarness,
  openServiceWorld,
  openShardWorld,
  openWorld,
  type ServiceAddress,
  type ShardHarness,
  type Stage,
  settingsOf,
} from '@robustmq/conformance';
import type { EngineDefinition, SegmentReader, SegmentWriter, Shard, StorageEngine } from '@robustmq/core';
import memoryEngine from '@robustmq/engine-memory';
import type { EngineFactory } from '../src/check.ts';

/** An engine or shard with one deliberate bug. Mutants show that the suite detects such bugs. */
export interface Mutant {
  /** Describes the bug, completing the phrase "an engine that" or "a shard that". */
  readonly name: string;
  /** The real incident that the mutant imitates. */
  readonly incident: string;
  readonly stage: Stage['kind'];
  /** The check that is meant to catch it. */
  readonly caughtBy: string;
  /** Every other check that the bug fails. All unlisted checks must pass. */
  readonly alsoFails: readonly string[];
  /**
   * Checks that fail only with the right timing or seed, so either result is accepted. Give the reason in a comment.
   */
  readonly mayFail?: readonly string[];
  /** Must run in its own process, because its bug would crash or affect other tests. */
  readonly needsOwnProcess?: true;
  readonly definition: EngineDefinition;
  /**
   * Starts a service for the engine, which connects to it through the suite's fault-injecting proxy, using the settings
   * `host` and `port`.
   */
  readonly service?: () => Promise<ServiceAddress>;
  /** Restarts the service that stores the engine's data. */
  readonly restartService?: () => Promise<void>;
  /** Overrides applied between core's guard and its callers. */
  readonly wrapper?: (guarded: StorageEngine) => Partial<StorageEngine>;
  /** Overrides applied between core's shard and its callers. `restartCount` is the number of restarts so far. */
  readonly shard?: (shard: Shard, restartCount: number) => Partial<Shard>;
}

/** The built-in memory engine. The cast is safe because the suite builds the config from the schema's defaults. */
export const MEMORY_ENGINE: EngineDefinition = memoryEngine as EngineDefinition;

/** Creates an engine with one bug. `overrides` receives the correct engine and returns the members to replace. */
export function broken(
  original: EngineDefinition,
  overrides: (engine: StorageEngine) => Partial<StorageEngine>,
  claims: Partial<EngineDefinition['capabilities']> = {},
): EngineDefinition {
  return {
    ...original,
    capabilities: { ...original.capabilities, ...claims },
    open: async (ctx) => {
      const engine = await original.open(ctx);
      return override(engine, overrides(engine));
    },
  };
}

export function brokenWriter(
  original: EngineDefinition,
  overrides: (writer: SegmentWriter, engine: StorageEngine) => Partial<SegmentWriter>,
): EngineDefinition {
  return broken(original, (engine) => writerOverrides(engine, overrides));
}

export function brokenReader(
  original: EngineDefinition,
  overrides: (reader: SegmentReader, id: string) => Partial<SegmentReader>,
): EngineDefinition {
  return broken(original, (engine) => ({
    openReader: async (id) => {
      const reader = await engine.openReader(id);
      return override(reader, overrides(reader, id));
    },
  }));
}

/** Like {@link brokenWriter}, but for an engine that is already open. Used by {@link Mutant.wrapper}. */
export function writerOverrides(
  engine: StorageEngine,
  overrides: (writer: SegmentWriter, engine: StorageEngine) => Partial<SegmentWriter>,
): Partial<StorageEngine> {
  return {
    create: async (id, options) => {
      const writer = await engine.create(id, options);
      return override(writer, overrides(writer, engine));
    },
  };
}

export function override<T extends object>(original: T, overrides: Partial<T>): T {
  return new Proxy(original, {
    get: (target, name) => {
      const own: unknown = Reflect.get(name in overrides ? overrides : target, name);
      return typeof own === 'function' && !(name in overrides) ? own.bind(target) : own;
    },
  });
}

/** Creates the stage on which the suite runs a mutant. `module` is what a child process imports to run it. */
export function stageOf(mutant: Mutant, module?: string): Stage {
  const { definition, service, restartService } = mutant;
  const options = { config: settingsOf(definition), restartService, ...(module === undefined ? {} : { module }) };
  const openEngine = (): Promise<EngineHarness> =>
    service === undefined
      ? openWorld(definition, options)
      : openServiceWorld(definition, { ...options, service, settings: ({ host, port }) => ({ host, port }) });
  return mutant.stage === 'engine'
    ? { kind: 'engine', open: async () => withEngineWrapper(mutant, await openEngine()) }
    : { kind: 'shard', open: async () => withShardOverrides(mutant, await openShardWorld(definition, options)) };
}

function withEngineWrapper({ wrapper }: Mutant, original: EngineHarness): EngineHarness {
  if (wrapper === undefined) return original;
  const known = new WeakMap<StorageEngine, StorageEngine>();
  const wrap = (engine: StorageEngine): StorageEngine => {
    const before = known.get(engine) ?? override(engine, wrapper(engine));
    known.set(engine, before);
    return before;
  };
  const { workshop } = original;
  return override(original, {
    get engine() {
      return wrap(original.engine);
    },
    ...(workshop === undefined ? {} : { workshop: wrapWorkshop(workshop, wrap) }),
  });
}

function wrapWorkshop(workshop: EngineFactory, wrap: (engine: StorageEngine) => StorageEngine): EngineFactory {
  return override(workshop, {
    open: async (options) => {
      const { instance, unlock } = await workshop.open(options);
      return { instance: override(instance, { engine: wrap(instance.engine) }), unlock };
    },
  });
}

function withShardOverrides({ shard: overrides }: Mutant, original: ShardHarness): ShardHarness {
  if (overrides === undefined) return original;
  const known = new WeakMap<Shard, Shard>();
  let restarts = 0;
  return override(original, {
    get shard() {
      const { shard } = original;
      const before = known.get(shard) ?? override(shard, overrides(shard, restarts++));
      known.set(shard, before);
      return before;
    },
  });
}

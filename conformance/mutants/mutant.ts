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
  readonly apart?: true;
  readonly definition: EngineDefinition;
  /** Starts a service that the engine reaches through a link, using the settings `host` and `port`. */
  readonly service?: () => Promise<ServiceAddress>;
  /** Restarts the service that stores the engine's data. */
  readonly restartService?: () => Promise<void>;
  /** Overrides applied between core's guard and its callers. */
  readonly wrapper?: (guarded: StorageEngine) => Partial<StorageEngine>;
  /** Overrides applied between core's shard and its callers. `life` counts the restarts. */
  readonly shard?: (shard: Shard, life: number) => Partial<Shard>;
}

/** The cast is safe because the suite builds the config from the schema's defaults. */
export const MEMORY: EngineDefinition = memoryEngine as EngineDefinition;

/** Creates an engine with one bug. `wrong` receives the correct engine and returns the members to replace. */
export function broken(
  sound: EngineDefinition,
  wrong: (engine: StorageEngine) => Partial<StorageEngine>,
  claims: Partial<EngineDefinition['capabilities']> = {},
): EngineDefinition {
  return {
    ...sound,
    capabilities: { ...sound.capabilities, ...claims },
    open: async (ctx) => {
      const engine = await sound.open(ctx);
      return override(engine, wrong(engine));
    },
  };
}

export function brokenWriter(
  sound: EngineDefinition,
  wrong: (writer: SegmentWriter, engine: StorageEngine) => Partial<SegmentWriter>,
): EngineDefinition {
  return broken(sound, (engine) => wrongWriter(engine, wrong));
}

export function brokenReader(
  sound: EngineDefinition,
  wrong: (reader: SegmentReader, id: string) => Partial<SegmentReader>,
): EngineDefinition {
  return broken(sound, (engine) => ({
    openReader: async (id) => {
      const reader = await engine.openReader(id);
      return override(reader, wrong(reader, id));
    },
  }));
}

/** Like {@link brokenWriter}, but for an engine that is already open. Used by {@link Mutant.wrapper}. */
export function wrongWriter(
  engine: StorageEngine,
  wrong: (writer: SegmentWriter, engine: StorageEngine) => Partial<SegmentWriter>,
): Partial<StorageEngine> {
  return {
    create: async (id, options) => {
      const writer = await engine.create(id, options);
      return override(writer, wrong(writer, engine));
    },
  };
}

export function override<T extends object>(sound: T, wrong: Partial<T>): T {
  return new Proxy(sound, {
    get: (target, name) => {
      const own: unknown = Reflect.get(name in wrong ? wrong : target, name);
      return typeof own === 'function' && !(name in wrong) ? own.bind(target) : own;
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
    ? { kind: 'engine', open: async () => wrapped(mutant, await openEngine()) }
    : { kind: 'shard', open: async () => resharded(mutant, await openShardWorld(definition, options)) };
}

function wrapped({ wrapper }: Mutant, sound: EngineHarness): EngineHarness {
  if (wrapper === undefined) return sound;
  const known = new WeakMap<StorageEngine, StorageEngine>();
  const wrap = (engine: StorageEngine): StorageEngine => {
    const before = known.get(engine) ?? override(engine, wrapper(engine));
    known.set(engine, before);
    return before;
  };
  const { workshop } = sound;
  return override(sound, {
    get engine() {
      return wrap(sound.engine);
    },
    ...(workshop === undefined ? {} : { workshop: wrapping(workshop, wrap) }),
  });
}

function wrapping(workshop: EngineFactory, wrap: (engine: StorageEngine) => StorageEngine): EngineFactory {
  return override(workshop, {
    open: async (options) => {
      const { instance, unlock } = await workshop.open(options);
      return { instance: override(instance, { engine: wrap(instance.engine) }), unlock };
    },
  });
}

function resharded({ shard: wrong }: Mutant, sound: ShardHarness): ShardHarness {
  if (wrong === undefined) return sound;
  const known = new WeakMap<Shard, Shard>();
  let lives = 0;
  return override(sound, {
    get shard() {
      const { shard } = sound;
      const before = known.get(shard) ?? override(shard, wrong(shard, lives++));
      known.set(shard, before);
      return before;
    },
  });
}

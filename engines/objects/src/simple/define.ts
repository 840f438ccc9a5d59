import {
  type ArchiveContext,
  type Durability,
  ENGINE_API_VERSION,
  type EngineDefinition,
  type JsonSchema,
  RobustError,
} from '@robustmq/core';
import { openObjectArchive } from '../archive.ts';
import type { Hints, ObjectBackend } from '../backend.ts';
import { openObjectBlobs } from '../blobs.ts';
import { forecast } from '../forecast.ts';
import { MARKER_OBJECT, ObjectNames } from '../keys.ts';
import { openObjects } from '../open.ts';
import { MAX_BATCH_BYTES, MEASURED_FLUSH_INTERVAL, OBJECT_PROPERTIES, type ObjectSettings } from '../settings.ts';
import { SimpleStoreAdapter } from './adapter.ts';
import { StoreConnection } from './connection.ts';
import type { SimpleObjectStore } from './store.ts';

const DISK_HINTS: Hints = {
  gone: 'Mount the disk; the node keeps checking. If the store was emptied on purpose, restart the node: `status` then says how to start over',
  'no-bucket': 'Mount its disk, create it, or correct the setting that names it',
};

/** It has no data directory, because the `archive` and `snapshot` commands open the store without a node. */
export interface ObjectStoreContext<Config> extends Omit<ArchiveContext<Config & ObjectSettings>, 'cluster'> {
  /** Like `config`, with the latest values of `reloadableSettings`. */
  currentConfig(): Config & ObjectSettings;
}

export interface ObjectEngineOptions<Config>
  extends Pick<EngineDefinition<Config & ObjectSettings>, 'name' | 'version' | 'checkConfig' | 'reloadableSettings'> {
  /** What an object survives once `put` has resolved, unless `durabilityOf` says otherwise. */
  readonly durability: Exclude<Durability, 'none'>;
  /** As {@link EngineDefinition.durabilityOf}. */
  durabilityOf?(config: Config & ObjectSettings): Exclude<Durability, 'none'>;
  /** The store's own settings. Those of {@link ObjectSettings} are added; name one here to change its default. */
  readonly configSchema?: JsonSchema;
  /** Always true: every node of a cluster must reach the same objects. */
  readonly shared?: true;
  /** Connects to the store. It is retried if it fails, and a process may hold several connections at once. */
  open(ctx: ObjectStoreContext<Config>): SimpleObjectStore | Promise<SimpleObjectStore>;
}

export interface ObjectEngineDefinition<Config> extends EngineDefinition<Config & ObjectSettings> {
  /** Lets the conformance suite check the store directly. */
  readonly store: { readonly kind: 'object-store'; readonly open: ObjectEngineOptions<Config>['open'] };
}

/** Builds an engine for topics, archives and snapshots on a {@link SimpleObjectStore}. */
export function defineObjectEngine<Config = Record<string, unknown>>(
  options: ObjectEngineOptions<Config>,
): ObjectEngineDefinition<Config> {
  const { name, version, durability, durabilityOf, checkConfig, reloadableSettings, configSchema = {} } = options;
  // only a node's instance has reloads
  const openStore = (ctx: ArchiveContext<Config & ObjectSettings>): ReturnType<typeof options.open> =>
    options.open({ currentConfig: () => ctx.config, ...ctx });
  const backendOf = async (
    ctx: ArchiveContext<Config & ObjectSettings>,
  ): Promise<ObjectBackend & { store: SimpleStoreAdapter }> => {
    const connection = new StoreConnection(async () => await openStore(ctx), ctx);
    const declared = durabilityOf?.(ctx.config) ?? durability;
    const isOnDisk = declared === 'fsync';
    return {
      store: new SimpleStoreAdapter(connection, (await connection.address()) ?? name, ctx.clock, isOnDisk),
      creates: 'probed',
      skipsProbe: true,
      hasFreeRequests: declared !== 'object-store',
      isOnDisk,
      place: { noun: 'store', settings: "the instance's settings" },
      hints: isOnDisk ? DISK_HINTS : {},
    };
  };
  return {
    name,
    version,
    apiVersion: ENGINE_API_VERSION,
    configSchema: withObjectSettings(configSchema),
    capabilities: { durability, placement: 'cluster', append: true, maxBatchBytes: MAX_BATCH_BYTES },
    ...(durabilityOf && { durabilityOf: (config) => requireDurable(name, durabilityOf(config)) }),
    ...(checkConfig && { checkConfig }),
    ...(reloadableSettings && { reloadableSettings }),
    store: { kind: 'object-store', open: openStore },
    open: async (ctx) => await openObjects(ctx, await backendOf(ctx)),
    openArchive: async (ctx) => await openObjectArchive(ctx, await backendOf(ctx)),
    async openBlobs(ctx) {
      const backend = await backendOf(ctx);
      if (ctx.cluster !== undefined)
        backend.store.expectMarker(new ObjectNames(ctx.config.prefix, ctx.cluster).keyOf(MARKER_OBJECT));
      return openObjectBlobs(ctx, backend);
    },
    forecast: (settings, load) => forecast(settings, load),
  };
}

/** Meta would keep referring to objects that are gone. */
function requireDurable(name: string, durability: Durability): Durability {
  if (durability !== 'none') return durability;
  throw new RobustError('PLUGIN_INVALID', `engine ${name} needs a durable store, but durabilityOf() returned none`, {
    hint: 'Use another store. For disposable records, use the engine memory',
  });
}

function withObjectSettings(schema: JsonSchema): JsonSchema {
  // the server validates the schema when it loads the engine
  const properties = { ...(schema.properties as Record<string, JsonSchema> | undefined) };
  for (const [name, common] of Object.entries({ ...OBJECT_PROPERTIES, flushIntervalMs: MEASURED_FLUSH_INTERVAL }))
    properties[name] = { ...common, ...properties[name] };
  return { type: 'object', additionalProperties: false, ...schema, properties };
}

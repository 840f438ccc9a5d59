import { type EngineDefinition, type Meta, systemRandom } from '@robustmq/core';
import type { ShardHarness } from './check.ts';
import type { FlakyLink } from './faults-net/flaky-link.ts';
import { type FlakyProxy, flakyProxy } from './faults-net/flaky-proxy.ts';
import { LinkFaults } from './faults-net/link-faults.ts';
import { type Settings, settingsOf } from './settings.ts';
import { type ShardWorldOptions, shardOn } from './shard-world.ts';
import {
  type EngineWorld,
  type ExternalStore,
  openWorldWith,
  type StoreConnection,
  type WorldOptions,
} from './world.ts';

export interface ServiceAddress {
  readonly host: string;
  readonly port: number;
}

/** The service's address, and the name that separates this instance's data from others. */
export interface ServiceNamespace extends ServiceAddress {
  /**
   * 32 hexadecimal digits, the same for all instances that share storage. Use it for a separate prefix, bucket or
   * database.
   */
  readonly world: string;
}

export interface ServiceWorldOptions extends Omit<WorldOptions, 'config'> {
  /** The service's address, or a function that returns it if the service has to be started first. */
  readonly service: ServiceAddress | (() => ServiceAddress | Promise<ServiceAddress>);
  /**
   * Returns the instance's settings, which must connect only to the given address: the suite puts a proxy there to
   * inject faults. The address changes with each reopen. Missing settings default to the engine's schema.
   */
  settings(corner: ServiceNamespace): Settings;
}

/**
 * Opens a harness for an engine that stores its data in a service. Each start of the engine gets its own proxy, and all
 * traffic goes through `link`.
 */
export async function openServiceWorld(
  definition: EngineDefinition,
  options: ServiceWorldOptions,
): Promise<EngineWorld> {
  const { service, restartService, restartServiceAhead } = options;
  const find = async (): Promise<ServiceAddress> => (typeof service === 'function' ? await service() : service);
  const store = new Service(definition, await find(), (corner) => options.settings(corner));
  // a restarted container may have a different port
  const follow = async (restarted: Promise<unknown>): Promise<void> => {
    await restarted;
    store.address = await find();
  };
  return await openWorldWith(
    definition,
    {
      ...options,
      restartService: restartService && (() => follow(restartService())),
      restartServiceAhead: restartServiceAhead && ((days) => follow(restartServiceAhead(days))),
    },
    store,
  );
}

/**
 * Opens a harness for one shard: core's storage layer with a single-shard topic, on an engine opened by
 * {@link openServiceWorld}.
 */
export async function openServiceShardWorld(
  definition: EngineDefinition,
  options: ServiceWorldOptions & Pick<ShardWorldOptions, 'segmentBytes'>,
): Promise<ShardHarness> {
  return await shardOn(await openServiceWorld(definition, options), options.segmentBytes);
}

class Service implements ExternalStore {
  readonly #definition: EngineDefinition;
  address: ServiceAddress;
  readonly #settings: ServiceWorldOptions['settings'];
  readonly #world: string = newWorld();
  readonly #others = new WeakMap<Meta, string>();
  readonly #faults = new LinkFaults();
  readonly #proxies = new Set<FlakyProxy>();

  constructor(definition: EngineDefinition, address: ServiceAddress, settings: ServiceWorldOptions['settings']) {
    this.#definition = definition;
    this.address = address;
    this.#settings = settings;
    const { host } = address;
    const [one, other] = [1, 2].map((port) => JSON.stringify(settings({ host, port, world: this.#world })));
    if (one === other)
      throw new Error('the settings are the same for every port: they must use the port that they are given');
  }

  get link(): FlakyLink {
    const faults = this.#faults;
    return {
      get requests() {
        return faults.requests;
      },
      get held() {
        return faults.held;
      },
      get arrived() {
        return faults.arrived;
      },
      fail: (nth, fault) => faults.fail(nth, fault),
      heal: () => {
        faults.disarm();
        for (const proxy of this.#proxies) proxy.heal();
      },
    };
  }

  async connect(): Promise<StoreConnection> {
    const proxy = await flakyProxy({ ...this.address, faults: this.#faults });
    this.#proxies.add(proxy);
    const close = async (): Promise<void> => {
      this.#proxies.delete(proxy);
      await proxy.close();
    };
    try {
      const { host, port } = proxy;
      const config = settingsOf(this.#definition, this.#settings({ host, port, world: this.#world }));
      return { config, cut: () => proxy.cut(), close };
    } catch (error) {
      await close();
      throw error;
    }
  }

  configOn(meta: Meta): unknown {
    const world = this.#others.get(meta) ?? newWorld();
    this.#others.set(meta, world);
    const { host, port } = this.address;
    return settingsOf(this.#definition, this.#settings({ host, port, world }));
  }
}

function newWorld(): string {
  return systemRandom.uuid().replaceAll('-', '');
}

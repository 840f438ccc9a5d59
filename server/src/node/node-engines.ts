import { isDeepStrictEqual } from 'node:util';
import { type OpenEngineInstance, StorageError } from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/internal/config';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import type { NodeEngine } from './engine-facts.ts';

type Settings = ConfiguredEngine['config'];

export interface NodeEnginesOptions {
  /** The list that the Admin API and the metrics read. It is updated in place. */
  readonly list: NodeEngine[];
  dirOf(name: string): string;
  open(engine: ConfiguredEngine, currentConfig: () => Settings): Promise<OpenEngineInstance>;
  /** Undefined until the storage is open. */
  storage(): InternalStorage | undefined;
  onRemoved?(name: string): void;
  /** Registers a step of the node's shutdown. */
  onStop(name: string, close: () => Promise<void>): void;
}

/** The open engine instances of a node. */
export class NodeEngines {
  /** Shared with the storage, which is notified of each change. */
  readonly instances: Map<string, OpenEngineInstance> = new Map();
  readonly #options: NodeEnginesOptions;
  /** The instances that `add` has opened, which have no shutdown step of their own. */
  readonly #added = new Set<OpenEngineInstance>();
  #lastChange: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(options: NodeEnginesOptions) {
    this.#options = options;
  }

  get all(): readonly NodeEngine[] {
    return this.#options.list;
  }

  get(name: string): NodeEngine | undefined {
    return this.all.find((engine) => engine.name === name);
  }

  /** Runs changes one at a time. */
  exclusively<T>(change: () => Promise<T>): Promise<T> {
    const result = this.#lastChange.then(change);
    this.#lastChange = result.catch(() => {}); // the caller gets the error
    return result;
  }

  async openAtStart(engine: ConfiguredEngine): Promise<void> {
    const instance = await this.#open(engine);
    this.#options.onStop(`engine ${engine.name}`, () => instance.close());
  }

  /** Opens an instance that can be removed again. @throws CLOSED, and as `openInstance` */
  async add(engine: ConfiguredEngine): Promise<void> {
    this.#added.add(await this.#open(engine));
  }

  /** Replaces the settings that the open instance can reload, and leaves the others as they are. */
  rotate(engine: ConfiguredEngine): void {
    const open = this.get(engine.name);
    if (open !== undefined) this.#options.list[this.all.indexOf(open)] = withRotatedSettings(open, engine);
  }

  /** Closes an instance that no topic uses. */
  async remove(name: string): Promise<void> {
    const { list, storage } = this.#options;
    const instance = this.instances.get(name);
    if (instance === undefined) return;
    this.instances.delete(name);
    this.#added.delete(instance);
    this.#options.onRemoved?.(name);
    list.splice(
      list.findIndex((engine) => engine.name === name),
      1,
    );
    storage()?.enginesChanged();
    await instance.close();
  }

  dirOf(name: string): string {
    return this.#options.dirOf(name);
  }

  async closeAdded(): Promise<void> {
    this.#isClosed = true;
    const results = await Promise.allSettled([...this.#added].map((instance) => instance.close()));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  async #open(engine: ConfiguredEngine): Promise<OpenEngineInstance> {
    const { list, dirOf, open, storage } = this.#options;
    const { name } = engine;
    const instance = await open(engine, () => (this.get(name) ?? engine).config);
    if (this.#isClosed) {
      await instance.close();
      throw new StorageError('CLOSED', 'the node is stopping');
    }
    this.instances.set(name, instance);
    list.push({ ...engine, dir: dirOf(name) });
    storage()?.enginesChanged(instance);
    return instance;
  }
}

/**
 * `open` with the new values of its reloadable settings. They are taken only if nothing else has changed, because new
 * credentials may be meant for a new endpoint. Adding or removing such a setting counts as another change.
 */
export function withRotatedSettings<Engine extends ConfiguredEngine>(open: Engine, wanted: ConfiguredEngine): Engine {
  const config = { ...open.config };
  for (const name of open.definition.reloadableSettings ?? [])
    if (config[name] !== undefined && wanted.config[name] !== undefined) config[name] = wanted.config[name];
  return isSameEngine({ ...open, config }, wanted) ? { ...open, config } : open;
}

export function isSameEngine(one: ConfiguredEngine, other: ConfiguredEngine): boolean {
  const isSameUse = one.source === other.source && one.definition.name === other.definition.name;
  return isSameUse && isDeepStrictEqual(one.config, other.config);
}

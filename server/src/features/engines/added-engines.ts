import { access, constants, readdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Meta, Storage, TopicPolicy } from '@robustmq/core';
import { type Config, ConfigError, type ConfiguredEngine } from '@robustmq/core/internal/config';
import { errorMessage, Loop } from '@robustmq/core/internal/runtime';
import { usersOfInstance } from '@robustmq/core/internal/topics';
import type { NodeEngines } from '../../node/node-engines.ts';
import { findProbeObject, type ProbeContext, probeStore } from '../../node/probe-store.ts';
import { hasExactly, reloadEngines } from '../../node/reload-engines.ts';
import type { AddedEngine, AddedEngineRows, AddedEnginesRow } from './rows.ts';
import { hasOwnDirectory, instantiate, refused } from './templates.ts';

/** How often an instance that did not open is tried again. */
const RETRY_MS = 15_000;

export interface AddedEnginesOptions {
  readonly config: Config;
  readonly rows: AddedEngineRows;
  readonly engines: NodeEngines;
  readonly common: ProbeContext & { readonly meta: Meta };
}

/** Keeps this node's engine instances and its default engine in line with the row in Meta. */
export class AddedEngines {
  /** The latest configuration that was accepted. */
  config: Config;
  readonly #options: AddedEnginesOptions;
  readonly #loop: Loop;
  /** The open instances, with the settings that they were opened with. */
  readonly #open = new Map<string, AddedEngine>();
  #storage: Storage | undefined;
  #appliedDefault: string | undefined;

  constructor(options: AddedEnginesOptions) {
    this.#options = options;
    this.config = options.config;
    const { clock, logger } = options.common;
    const round = async (): Promise<void> => void (await this.sync());
    this.#loop = new Loop({ name: 'added engines', intervalMs: RETRY_MS, clock, logger, round });
  }

  /** Applies each change of the row from now on. */
  follow(storage: Storage): void {
    this.#storage = storage;
    const { rows } = this.#options;
    rows.onChange(() => this.#loop.run());
    // a node that has never had an added instance needs no timer
    const { instances, removed, defaultEngine } = rows.current;
    if (instances.length + removed.length > 0 || (defaultEngine ?? this.#appliedDefault) !== undefined)
      this.#loop.run();
  }

  isOpen(name: string): boolean {
    return this.#open.has(name);
  }

  policyOf({ policy }: Config): TopicPolicy {
    const engine = this.#appliedDefault;
    return engine === undefined ? policy : { ...policy, defaults: { ...policy.defaults, engine } };
  }

  configure(config: Config): void {
    this.config = config;
    this.#loop.run(); // a change of the default may be waiting for an instance that the reload opened
  }

  /**
   * As `reloadEngines`, including the credentials that added instances take from their templates. Also opens the
   * instances whose template was missing, because `accept` checks the topic rules against them.
   * @returns false if other changes need a restart
   */
  async reloadEngines(config: Config, accept: () => void): Promise<boolean> {
    const { rows, engines, common } = this.#options;
    refuseNameClash(config, rows.current);
    const missing = rows.current.instances.filter(({ name }) => !this.#open.has(name));
    const wanted = { engines: [...config.engines, ...this.#instancesOf(config)] };
    await reloadEngines(engines, wanted, common, async () => {
      for (const entry of missing)
        await this.#ensureOpen(entry, config).catch((err: unknown) => this.#logFailure(entry.name, err));
      try {
        accept();
      } catch (error) {
        for (const { name } of missing) if (this.#open.delete(name)) await engines.remove(name);
        throw error;
      }
    });
    return hasExactly(engines, [...config.engines, ...this.#instancesOf(config)]);
  }

  /**
   * Checks that this node could open the instance, and changes nothing.
   * @param object a probe object that another node has written to the store
   */
  async probe(entry: AddedEngine, object: string | undefined): Promise<void> {
    const { rows, engines, common } = this.#options;
    const { name } = entry;
    if (engines.get(name) !== undefined && !this.#open.has(name))
      throw refused(`the configuration already defines an instance named ${name}`, 'Choose another name');
    const engine = instantiate(this.config, entry);
    await probeStore(engine, common);
    if (object !== undefined) await findProbeObject(engine, common, object);
    const { instances, removed } = await rows.refresh();
    const isNew = ![...instances, ...removed].some((known) => known.name === name);
    if (isNew && hasOwnDirectory(engine)) await checkNewDirectory(engine, engines.dirOf(name));
  }

  /**
   * Opens and closes instances. One that does not open leaves the others, and the node, running.
   * @returns the errors, by instance
   */
  sync(): Promise<ReadonlyMap<string, unknown>> {
    const { rows, engines } = this.#options;
    return engines.exclusively(async () => {
      const { instances, removed, defaultEngine } = rows.current;
      const errors = new Map<string, unknown>();
      const attempt = (name: string, step: () => Promise<void>): Promise<void> =>
        step().catch((err: unknown) => {
          errors.set(name, err);
          this.#logFailure(name, err);
        });
      for (const entry of instances) await attempt(entry.name, () => this.#ensureOpen(entry, this.config));
      await attempt(defaultEngine ?? this.config.policy.defaults.engine, async () => this.#applyDefault(defaultEngine));
      for (const { name } of removed) await attempt(name, () => this.#ensureClosed(name));
      return errors;
    });
  }

  close(): Promise<void> {
    return this.#loop.stop();
  }

  #instancesOf(config: Config): ConfiguredEngine[] {
    return [...this.#open.values()].map((entry) => instantiate(config, entry));
  }

  #logFailure(engine: string, err: unknown): void {
    this.#options.common.logger.error({ engine, err }, 'could not apply a change of an engine instance; will retry');
  }

  async #ensureOpen(entry: AddedEngine, config: Config): Promise<void> {
    if (this.#open.has(entry.name)) return;
    refuseNameClash(config, { instances: [entry], removed: [] });
    await this.#options.engines.add(instantiate(config, entry));
    this.#open.set(entry.name, entry);
  }

  #applyDefault(engine: string | undefined): void {
    if (engine === this.#appliedDefault) return;
    const { policy } = this.config;
    this.#storage?.setPolicy({ ...policy, defaults: { ...policy.defaults, engine: engine ?? policy.defaults.engine } });
    this.#appliedDefault = engine;
  }

  async #ensureClosed(name: string): Promise<void> {
    if (!this.#open.has(name)) return;
    const { engines, common } = this.#options;
    // a topic may have started to use it since the removal was checked, which is then undone
    if ((await usersOfInstance(common.meta, this.#storage?.policy ?? this.config.policy, name)).length > 0) return;
    this.#open.delete(name);
    await engines.remove(name);
  }
}

/** Two instances with one name would share their rows in Meta. @throws ConfigError */
export function refuseNameClash({ engines, draft }: Config, { instances }: AddedEnginesRow): void {
  const clash = engines.find(({ name }) => instances.some((added) => added.name === name));
  if (clash === undefined) return;
  throw new ConfigError([
    {
      code: 'CONFIG_VALUE',
      origin: draft.origin(['engines', clash.name]),
      path: `engines.${clash.name}`,
      message: 'an instance of this name was added with `engines add`',
      hint: 'Remove it from the configuration, or give it another name',
    },
  ]);
}

/** Files that are already there may belong to another instance or cluster. */
async function checkNewDirectory({ config }: ConfiguredEngine, assigned: string): Promise<void> {
  const dir = typeof config.dir === 'string' ? config.dir : assigned;
  const unusable = (error: unknown): never => {
    throw refused(`${dir} cannot be used: ${errorMessage(error)}`, "The template's dir must exist and be writable");
  };
  await access(dirname(dir), constants.W_OK).catch(unusable);
  const files = await readdir(dir).catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? [] : unusable(error),
  );
  if (files.length > 0) throw refused(`${dir} is not empty`, 'Choose another name');
}

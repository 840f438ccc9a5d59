import { type Meta, type Nodes, RobustError } from '@robustmq/core';
import { JSON_CODEC, registeredNodes, Service } from '@robustmq/core/internal/cluster';
import { isObject, type JsonObject } from '@robustmq/core/internal/config';
import { errorMessage, sleep } from '@robustmq/core/internal/runtime';
import { TABLE_DIRECTORY } from '@robustmq/core/internal/settings';
import { type InternalStorage, servicesOf } from '@robustmq/core/internal/storage';
import { DROPPED_SEGMENTS, droppedSegments, NO_ARCHIVE, usersOfInstance } from '@robustmq/core/internal/topics';
import { type ProbeContext, withProbeObject } from '../../node/probe-store.ts';
import type { AddedEngines } from './added-engines.ts';
import { exportEngines } from './export.ts';
import type { AddedEngine, AddedEngineRows, AddedEnginesRow } from './rows.ts';
import {
  describeTemplate,
  findTemplate,
  findTwinInFile,
  instantiate,
  isSameLocation,
  refused,
  type TemplateJson,
} from './templates.ts';

/** Removed instances count too, because the row keeps them. */
const MAX_NAMES = 100;
const MAX_NAMED_USERS = 10;
const CALL_TIMEOUT_MS = 30_000;
/** How long the nodes delete objects in one request to remove an instance. */
const PURGE_MS = 10_000;
const POLL_MS = 500;
const ROWS_PER_COMMIT = 100;
/** A single node gets its journal when it creates a cluster. */
const RESERVED_NAMES: readonly string[] = [NO_ARCHIVE, TABLE_DIRECTORY, 'journal'];

type Request =
  | { readonly step: 'probe'; readonly entry: AddedEngine; readonly object: string | undefined }
  | { readonly step: 'sync' | 'wait' | 'purge'; readonly name: string };

interface Response {
  readonly error?: { readonly message: string; readonly hint: string | undefined };
}

export interface AddRequest {
  readonly name: string;
  readonly use: string;
  readonly template?: string;
  readonly settings?: JsonObject;
}

export interface EngineChangesOptions {
  readonly added: AddedEngines;
  readonly rows: AddedEngineRows;
  readonly storage: InternalStorage;
  readonly common: ProbeContext & { readonly meta: Meta };
  readonly nodeId: number;
  readonly nodes: Nodes | undefined;
}

/**
 * Carries out an operator's change for the whole cluster: every node checks it, Meta stores it, and every node applies
 * it. Each method throws INVALID_ARGUMENT if the change is refused, and NODE_DOWN if a node does not answer.
 */
export class EngineChanges {
  readonly #options: EngineChangesOptions;
  readonly #service: Service<Request, Response>;

  constructor(options: EngineChangesOptions) {
    this.#options = options;
    this.#service = new Service(options.nodes, 'engines.change', { request: JSON_CODEC, response: JSON_CODEC });
    this.#service.serve((request) => this.#handle(request));
  }

  templates(): TemplateJson[] {
    return (this.#options.added.config.engineTemplates ?? []).map(describeTemplate);
  }

  /** Includes the instances that this node could not open. */
  addedNames(): string[] {
    return this.#options.rows.current.instances.map(({ name }) => name);
  }

  async export(): Promise<JsonObject> {
    return exportEngines(this.#options.added.config, await this.#options.rows.refresh());
  }

  async add({ name, use, template, settings = {} }: AddRequest): Promise<AddedEngine> {
    const { added, rows } = this.#options;
    const entry = { name, use, template: findTemplate(added.config, use, template).name, settings };
    const nodes = await this.#allNodes();
    const before = await rows.refresh();
    withInstance(before, entry);
    refuseTwin(findTwinInFile(added.config, entry));
    await this.#probe(nodes, entry);
    if (!before.removed.some((known) => known.name === name)) await this.#refuseFormerName(name);
    await rows.change((row) => withInstance(row, entry));
    await this.#apply(nodes, name);
    await this.#callAll(nodes, { step: 'wait', name });
    return entry;
  }

  /** A setting that is `null` returns to its default. An open instance keeps its settings until its node restarts. */
  async alter(name: string, changes: JsonObject): Promise<AddedEngine> {
    const { rows } = this.#options;
    const altered = (row: AddedEnginesRow): AddedEngine => {
      const before = instanceIn(row, name);
      const after = { ...before, settings: merged(before.settings, changes) };
      if (isSameLocation(before, after)) return after;
      throw refused(
        `the change would point the segments of ${name} elsewhere`,
        'Add another instance, and move the topics to it',
      );
    };
    const entry = altered(await rows.refresh());
    await this.#probe(await this.#allNodes(), entry);
    await rows.change((row) => ({ ...row, instances: [...without(row.instances, name), altered(row)] }));
    return entry;
  }

  /** @throws ENGINE_NOT_EMPTY while deleted data is in the store; each call deletes more of it */
  async remove(name: string, { keepObjects = false }: { readonly keepObjects?: boolean } = {}): Promise<void> {
    const { rows } = this.#options;
    const entry = instanceIn(await rows.refresh(), name);
    const nodes = await this.#allNodes();
    await this.#refuseIfUsed(name, DROPPED_SEGMENTS);
    if (keepObjects) await this.#abandonDroppedSegments(name);
    else await this.#finishDeletions(nodes, name);
    await rows.change((row) => ({
      ...row,
      instances: without(row.instances, name),
      removed: [...row.removed, instanceIn(row, name)],
    }));
    try {
      await this.#apply(nodes, name);
      // until the nodes closed it, a topic could still be given the instance
      await this.#refuseIfUsed(name);
    } catch (error) {
      await rows.change((row) => withInstance(row, entry));
      await this.#apply(nodes, name);
      throw error;
    }
  }

  /** `undefined` returns to the default of the configuration. @throws as `Storage.sharePolicy` */
  async setDefault(defaultEngine: string | undefined): Promise<void> {
    const { added, rows, storage } = this.#options;
    const nodes = await this.#allNodes();
    const { policy = added.config.policy } = storage;
    const engine = defaultEngine ?? added.config.policy.defaults.engine;
    await storage.sharePolicy({ ...policy, defaults: { ...policy.defaults, engine } }, { protectData: true });
    try {
      await rows.change((row) => ({ ...row, defaultEngine }));
    } catch (error) {
      // without `protectData`, which could refuse the way back
      await storage.sharePolicy(policy);
      throw error;
    }
    await this.#apply(nodes, engine);
  }

  async #allNodes(): Promise<readonly number[]> {
    const { common, nodeId, nodes } = this.#options;
    if (nodes === undefined) return [nodeId];
    const registered = await registeredNodes(common.meta);
    const down = registered.find(({ isUp }) => !isUp);
    if (down !== undefined) throw refused(`node ${down.id} is down`, 'Start it, or remove it from the cluster');
    return registered.map(({ id }) => id);
  }

  /** The nodes also look for an object that this node has written, which shows that they all reach the same store. */
  async #probe(nodes: readonly number[], entry: AddedEngine): Promise<void> {
    const { added, common, nodeId } = this.#options;
    const probe = (ids: readonly number[], object?: string): Promise<void> =>
      this.#callAll(ids, { step: 'probe', entry, object });
    const others = nodes.filter((id) => id !== nodeId);
    await probe([nodeId]);
    if (others.length === 0) return;
    const isProbed = await withProbeObject(instantiate(added.config, entry), common, (object) => probe(others, object));
    if (!isProbed) await probe(others);
  }

  /** Meta ties the name of an instance that a configuration once defined to its storage. */
  async #refuseFormerName(name: string): Promise<void> {
    const { meta } = this.#options.common;
    const key = `instances/${name}`;
    if ((await meta.get(key)) !== undefined || (await meta.list({ prefix: `${key}@`, limit: 1 })).entries.length > 0)
      throw refused(`an earlier instance was named ${name}`, 'Choose another name');
  }

  async #refuseIfUsed(name: string, ignored?: string): Promise<void> {
    const { common, storage } = this.#options;
    const all = await usersOfInstance(common.meta, storage.policy, name);
    const users = all.filter((user) => user !== ignored);
    if (users.length === 0) return;
    const more = users.length > MAX_NAMED_USERS ? ` and ${users.length - MAX_NAMED_USERS} more` : '';
    throw refused(
      `${name} is still used by ${users.slice(0, MAX_NAMED_USERS).join(', ')}${more}`,
      'Move or delete the topics, and wait until their segments have been deleted from the instance. Delete tables with `robust-server table drop`',
    );
  }

  /** The instance stays as it is until this succeeds, so the removal can be repeated after a crash. */
  async #finishDeletions(nodes: readonly number[], name: string): Promise<void> {
    await this.#waitForDroppedSegments(name);
    const erasure = this.#options.storage.erasureOf(name);
    if (erasure === undefined) return await this.#refuseUnopenedWithObjects(name);
    if ((await erasure.pending()).objects === 0) return;
    await this.#callAll(nodes, { step: 'purge', name });
    const { objects } = await erasure.pending();
    if (objects > 0) throw notEmpty(name, objects, 'object');
  }

  /** Maintenance deletes them once the next manifest is written. */
  async #waitForDroppedSegments(name: string): Promise<void> {
    const { meta, clock } = this.#options.common;
    for (const until = clock.monotonic() + PURGE_MS; ; await sleep({ clock }, POLL_MS)) {
      // no snapshot can use them without the instance
      const { keptTopics, keptSegments } = servicesOf(this.#options.storage);
      await keptTopics.giveUpOn(name);
      await keptSegments.giveUp(({ row }) => row.instance === name);
      const { length } = await droppedSegments(meta, name);
      if (length === 0) return;
      if (clock.monotonic() >= until) throw notEmpty(name, length, 'segment');
    }
  }

  /** Their rows would otherwise wait forever for a store that is gone. */
  async #abandonDroppedSegments(name: string): Promise<void> {
    const { meta, random } = this.#options.common;
    const keys = (await droppedSegments(meta, name)).map(({ key }) => key);
    for (let at = 0; at < keys.length; at += ROWS_PER_COMMIT)
      await meta.commit({ id: random.uuid(), deletes: keys.slice(at, at + ROWS_PER_COMMIT) });
  }

  /** Engines on `@robustmq/engine-objects` have a row for each object, which tells even while they do not open. */
  async #refuseUnopenedWithObjects(name: string): Promise<void> {
    const { added, common, nodeId } = this.#options;
    if (added.isOpen(name)) return;
    if ((await common.meta.list({ prefix: `engines/${name}/o/`, limit: 1 })).entries.length === 0) return;
    throw refused(
      `${name} still has objects to delete, but node ${nodeId} could not open it`,
      "The node's log says why. --keep-objects leaves them in the store",
    );
  }

  /** A failure shows as objects that are left. */
  async #purge(name: string): Promise<void> {
    const { storage, common } = this.#options;
    const timeout = new AbortController();
    const timer = common.clock.timer(PURGE_MS, () => timeout.abort());
    try {
      await storage.erasureOf(name)?.purge(timeout.signal);
    } catch (err) {
      common.logger.warn({ engine: name, err }, 'could not delete the objects of an instance that is being removed');
    } finally {
      timer.cancel();
    }
  }

  #apply(nodes: readonly number[], name: string): Promise<void> {
    return this.#callAll(nodes, { step: 'sync', name });
  }

  async #callAll(nodes: readonly number[], request: Request): Promise<void> {
    const { nodeId } = this.#options;
    const { responses, failed } = await this.#service.gather(nodeId, nodes, request, { timeoutMs: CALL_TIMEOUT_MS });
    for (const { node, response } of responses) {
      if (response.error === undefined) continue;
      const { message, hint } = response.error;
      if (request.step === 'probe') throw refused(`node ${node}: ${message}`, hint);
      throw new RobustError('IO_ERROR', `node ${node} could not apply the change: ${message}`, {
        hint: 'The node retries every minute; `robust-server engines export` shows what is stored',
      });
    }
    if (failed.length > 0)
      throw new RobustError('NODE_DOWN', `node ${failed.map(({ node }) => node).join(', ')} did not answer`);
  }

  async #handle(request: Request): Promise<Response> {
    const { added, rows, storage } = this.#options;
    try {
      if (request.step === 'probe') await added.probe(request.entry, request.object);
      else if (request.step === 'wait') await storage.waitForEngine(request.name);
      else if (request.step === 'purge') await this.#purge(request.name);
      else {
        await rows.refresh();
        const errors = await added.sync();
        if (errors.has(request.name)) throw errors.get(request.name);
      }
      return {};
    } catch (error) {
      return { error: { message: errorMessage(error), hint: error instanceof RobustError ? error.hint : undefined } };
    }
  }
}

function notEmpty(name: string, count: number, noun: string): RobustError {
  return new RobustError('ENGINE_NOT_EMPTY', `${name} still has ${count} ${noun}${count === 1 ? '' : 's'} to delete`, {
    hint: "Repeat the removal to delete more. If the number does not fall, see the nodes' logs. --keep-objects leaves them in the store",
  });
}

function withInstance(row: AddedEnginesRow, entry: AddedEngine): AddedEnginesRow {
  const { name } = entry;
  if (RESERVED_NAMES.includes(name) || row.instances.some((known) => known.name === name))
    throw refused(`the name ${name} is taken`, 'Choose another name');
  const former = row.removed.find((known) => known.name === name);
  if (former !== undefined && !isSameLocation(former, entry))
    throw refused(`a removed instance named ${name} stored its segments elsewhere`, 'Choose another name');
  // local-file and memory give each instance storage of its own
  const isShared = !['local-file', 'memory'].includes(entry.use);
  refuseTwin(row.instances.find((known) => isShared && isSameLocation(known, entry)));
  if (former === undefined && row.instances.length + row.removed.length >= MAX_NAMES)
    throw refused(`${MAX_NAMES} instances have been added, which is the limit`, 'Define further ones under engines');
  return { ...row, instances: [...row.instances, entry], removed: without(row.removed, name) };
}

/** Maps, such as `prices`, are merged key by key. `null` deletes a key. */
function merged(settings: JsonObject, changes: JsonObject): JsonObject {
  const entries = Object.entries({ ...settings, ...changes }).filter(([, value]) => value !== null);
  return Object.fromEntries(
    entries.map(([key, value]) => {
      const before = settings[key];
      return [key, isObject(value) ? merged(isObject(before) ? before : {}, value) : value];
    }),
  );
}

function refuseTwin(twin: { readonly name: string } | undefined): void {
  if (twin !== undefined)
    throw refused(`the instance ${twin.name} has the same location`, 'Use that instance, or another prefix');
}

function instanceIn({ instances }: AddedEnginesRow, name: string): AddedEngine {
  const found = instances.find((known) => known.name === name);
  if (found !== undefined) return found;
  const added = instances.map((known) => known.name).join(', ') || 'none';
  throw new RobustError('ENGINE_UNKNOWN', `no instance named ${name} was added with \`engines add\``, {
    hint: `Added instances: ${added}. An instance of the configuration file can be changed only there`,
  });
}

function without(entries: readonly AddedEngine[], name: string): AddedEngine[] {
  return entries.filter((entry) => entry.name !== name);
}

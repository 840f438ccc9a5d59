import type { StoredPrincipal } from '@robustmq/broker-common/internal/access';
import type { BrokerContext, Meta, Topic } from '@robustmq/core';
import { Loop, Pace } from '@robustmq/core/internal/runtime';
import { getTopicHold, tableSettingsOf } from '@robustmq/core/internal/settings';
import type { ExchangeDeclaration, QueueDeclaration } from '../model/port.ts';
import type { QueueIdentity, QueueStore, TopicChoice } from '../model/stored-queue.ts';
import { isUndone } from '../queue/topic-claim.ts';
import { restoredProgressIn } from '../queue/topics.ts';
import type { AmqpSettings } from '../settings.ts';
import {
  Catalog,
  DEFAULT_HOST,
  isPredeclared,
  type KnownBinding,
  type KnownExchange,
  type KnownQueue,
  policiesOf,
  type ResolvedBinding,
} from './catalog.ts';
import { Delays } from './delays.ts';
import {
  type BindingEntry,
  bindingKeyOf,
  type Entry,
  type HostMetadata,
  isInMemory,
  keptKeyOf,
  keyOf,
  type PolicyEntry,
  type PolicyName,
  policyKeyOf,
  type QueueEntry,
  type Routing,
} from './entries.ts';
import { checkLimits } from './entry-limits.ts';
import { saveTable } from './fields.ts';
import { KeptQueues } from './kept-queues.ts';
import { Limits } from './limits.ts';
import { MemoryEntries } from './memory-entries.ts';
import { NameLocks } from './name-locks.ts';
import { Peers } from './peers.ts';
import { TtlHistories } from './policies/ttl-histories.ts';
import { PolicyUpdates } from './policies/updates.ts';
import { checkProtectedLimits } from './protection.ts';
import { inUse, vhostDeletedError } from './refusals.ts';
import type { AddMqtt } from './routed.ts';
import { type Change, HEAD_KEY, MAX_DELETES_PER_COMMIT, TopologyRows } from './rows.ts';
import { ShadowedQueues } from './shadowed-queues.ts';
import { SharedCommits } from './shared-commits.ts';
import { UnfinishedQueues } from './unfinished-queues.ts';
import { Usage } from './usage.ts';

const COMMIT_CONCURRENCY = 10;
const PEER_CHECK_INTERVAL_MS = 1000;
const REPAIR_INTERVAL_MS = 60_000;
/**
 * Deleting an unused exchange is conditional on no other row having changed. After this many attempts it is deleted
 * even if other rows keep changing.
 */
const MAX_STRICT_ATTEMPTS = 5;

export type NewQueue = QueueDeclaration & TopicChoice & Pick<QueueEntry, 'deadLetterUser'>;

/**
 * Changes the topology. Callers check permissions first. When a call resolves, every responsive node knows of the
 * change.
 */
export class Topology {
  readonly catalog: Catalog;
  readonly store: QueueStore;
  readonly delays: Delays;
  readonly limits: Limits;
  /** Set if the node has a bridge to MQTT. */
  addMqtt: AddMqtt | undefined;
  readonly #ctx: BrokerContext;
  readonly #meta: Meta;
  readonly #rows: TopologyRows;
  readonly #peers: Peers | undefined;
  readonly #memory: MemoryEntries;
  readonly #usage: Usage;
  readonly #locks: NameLocks;
  readonly #unfinished: UnfinishedQueues;
  readonly #kept: KeptQueues;
  readonly #policyUpdates: PolicyUpdates;
  readonly #ttlHistories: TtlHistories;
  readonly #binds = new SharedCommits((change) => this.#commit(change));
  readonly #peerCheck: Loop;
  readonly #repairs: Loop;
  readonly #drainCheck: Loop;
  #unregisterService: (() => void) | undefined;
  #isClosed = false;

  constructor(ctx: BrokerContext<Pick<AmqpSettings, 'maxDelayedBytes'>>, meta: Meta, store: QueueStore) {
    this.#ctx = ctx;
    this.#meta = meta;
    this.store = store;
    this.catalog = new Catalog(store);
    this.#policyUpdates = new PolicyUpdates(ctx, this.catalog);
    this.delays = new Delays(ctx, this.catalog);
    this.#rows = new TopologyRows(meta, ctx);
    this.#ttlHistories = new TtlHistories(ctx, this.catalog, this.#rows);
    this.#peers = ctx.nodes && new Peers(ctx, ctx.nodes);
    this.#memory = new MemoryEntries(this.catalog, this.#peers, ctx.random);
    this.#usage = new Usage(this.#peers);
    this.limits = new Limits(ctx, this.#usage);
    this.#locks = new NameLocks(ctx, this.#peers);
    this.#kept = new KeptQueues(ctx, {
      catalog: this.catalog,
      rows: this.#rows,
      store,
      locks: this.#locks,
      commit: (change) => this.#commit(change),
      bind: (binding) => this.bind(binding),
    });
    this.#unfinished = new UnfinishedQueues(this.#rows, store, {
      commit: (change) => this.#commit(change),
      dropBindingsOf: (id) => this.#dropBindingsOf(id),
      identityOf: (entry) => this.catalog.identityOf(entry),
      isClosed: () => this.#isClosed,
    });
    const shadowed = new ShadowedQueues(ctx, this.catalog, {
      dropBindingsOf: (id) => this.#dropBindingsOf(id),
      deleteQueue: (queue) => this.deleteQueue(queue),
    });
    this.#peerCheck = this.#maintenance('amqp-peer-check', PEER_CHECK_INTERVAL_MS, () => this.#memory.check());
    this.#drainCheck = this.#maintenance('amqp-drain-check', PEER_CHECK_INTERVAL_MS, () => shadowed.drain());
    this.#repairs = this.#maintenance('amqp-repair', REPAIR_INTERVAL_MS, () => this.repair());
  }

  async open(): Promise<void> {
    const replaced: QueueEntry[] = [];
    await this.#rows.follow(this.#meta, (key, entry) => {
      if (entry?.kind === 'queue' && this.#wasReplaced(entry)) return void replaced.push(entry);
      const changed = this.catalog.set(key, entry) ?? entry;
      if (changed?.kind === 'policy') this.#policyUpdates.start(changed.vhost);
    });
    this.#unregisterService = this.#peers?.serve({
      news: (body, from) => this.#memory.receive(body, from),
      hello: (_, from) => this.#memory.resync(from, this.#ctx.clock),
      reach: (revision) => this.#rows.reach(revision),
      applied: () => this.#policyUpdates.finished(),
      usage: (key) => this.#usage.countOf(key),
      isBusy: (key) => this.#locks.isBusy(key),
      change: ({ key, entry }) => this.#changeLocal(key, entry ?? undefined),
    });
    await Promise.all([this.#peers?.callAll('hello', null), this.#memory.broadcast()]);
    for (const entry of replaced.splice(0)) await this.deleteQueue(this.catalog.identityOf(entry));
    if (this.#peers !== undefined) for (const loop of [this.#peerCheck, this.#drainCheck]) loop.start();
    this.#repairs.start(0);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    void this.#peerCheck.stop();
    void this.#drainCheck.stop();
    void this.#repairs.stop();
    this.delays.close();
    this.#unregisterService?.();
    await this.#rows.close();
  }

  /** Returns the result of `lookup`. If that finds nothing, catches up with the other nodes and tries again. */
  async find<T>(lookup: () => T | undefined): Promise<T | undefined> {
    const found = lookup();
    if (found !== undefined || this.#peers === undefined) return found;
    await this.catchUp();
    return lookup();
  }

  catchUp(): Promise<void> {
    return this.#rows.catchUp();
  }

  /** Undefined unless an operator has set one. */
  get clusterName(): string | undefined {
    return this.#rows.clusterName;
  }

  async setClusterName(clusterName: string): Promise<void> {
    await this.#commit({ clusterName });
  }

  /** Creates a virtual host unless it exists. @returns whether it was created */
  async addHost(vhost: string): Promise<boolean> {
    const key = keyOf('vhost', vhost);
    while (this.catalog.host(vhost) === undefined) {
      checkLimits(this.catalog, []);
      if (await this.#commit({ unchanged: [key], puts: [[key, { kind: 'vhost', vhost }]] })) return true;
    }
    return false;
  }

  hostMetadata(vhost: string): HostMetadata {
    const row = this.#rows.get(keyOf('vhost', vhost));
    return row?.kind === 'vhost' ? row : {};
  }

  /** Keeps the fields that `changes` omits. Does nothing if the virtual host does not exist. */
  async setHostMetadata(vhost: string, changes: HostMetadata): Promise<void> {
    const key = keyOf('vhost', vhost);
    while (this.catalog.host(vhost) !== undefined) {
      const entry: Entry = { kind: 'vhost', vhost, ...this.hostMetadata(vhost), ...changes };
      if (await this.#commit({ unchanged: [key], puts: [[key, entry]] })) return;
    }
  }

  async deleteHost(vhost: string): Promise<void> {
    const host = this.catalog.host(vhost);
    if (host === undefined) return;
    const deleteContents = async (): Promise<void> => {
      await new Pace(this.#ctx.clock).map([...host.queues.values()], ({ identity }) => this.deleteQueue(identity));
      for (const exchange of [...host.exchanges.values()])
        if (isPredeclared(exchange.name)) await this.#dropBindingsOf(exchange.id);
        else await this.deleteExchange(exchange);
      for (const policy of [...host.policies.all, ...host.operatorPolicies.all]) await this.deletePolicy(policy);
      for (const name of [...host.limits.keys()]) await this.setHostLimit(vhost, name, undefined);
    };
    // delete the vhost's row after its contents, so that a crash leaves no unreachable queue; then delete what clients
    // declared meanwhile
    await deleteContents();
    await this.#commit({ deletes: [keyOf('vhost', vhost)] });
    await deleteContents();
  }

  /** Sets or clears a limit. */
  async setHostLimit(vhost: string, name: string, value: number | undefined): Promise<void> {
    const key = keyOf('limit', vhost, name);
    if (value === undefined) return void (await this.#commit({ deletes: [key] }));
    while (this.catalog.host(vhost) !== undefined)
      if (await this.#commit({ unchanged: hostKeys(vhost), puts: [[key, { kind: 'limit', vhost, name, value }]] }))
        return;
    throw vhostDeletedError(vhost);
  }

  /** Creates or replaces a policy. @throws PRECONDITION_FAILED */
  async putPolicy(entry: PolicyEntry): Promise<void> {
    const { vhost } = entry;
    const check = (): void => {
      const host = this.catalog.host(vhost);
      if (host === undefined) throw vhostDeletedError(vhost);
      checkLimits(this.catalog, entry.definition);
      policiesOf(host, entry).checkLimits(entry);
    };
    check(); // before the change reaches any queue
    await this.#changePolicy(entry, entry, async () => {
      do check();
      while (!(await this.#commit({ unchanged: hostKeys(vhost), puts: [[policyKeyOf(entry), entry]] })));
    });
  }

  async deletePolicy(policy: PolicyName): Promise<void> {
    await this.#changePolicy(policy, undefined, () => this.#commit({ deletes: [policyKeyOf(policy)] }));
  }

  /** @returns the exchange of this name, which another client may have declared first */
  async addExchange(vhost: string, declared: ExchangeDeclaration, routing: Routing): Promise<KnownExchange> {
    const { name, type, durable, autoDelete, internal } = declared;
    const key = keyOf('exchange', vhost, name);
    const tables = { arguments: saveTable(declared.arguments) };
    for (;;) {
      const host = this.catalog.host(vhost);
      if (host === undefined) throw vhostDeletedError(vhost);
      const known = host.exchanges.get(name);
      if (known !== undefined) return known;
      checkLimits(this.catalog, tables.arguments);
      const id = this.#ctx.random.uuid();
      const entry: Entry = {
        kind: 'exchange',
        vhost,
        name,
        id,
        type,
        routing,
        durable,
        autoDelete,
        internal,
        ...tables,
      };
      await this.#commit({ unchanged: [key, ...hostKeys(vhost)], puts: [[key, entry]] });
    }
  }

  /** @throws PRECONDITION_FAILED if `ifUnused` is set and the exchange has bindings */
  async deleteExchange(exchange: KnownExchange, ifUnused = false): Promise<void> {
    if (!(await this.#deleteExchange(exchange, ifUnused))) throw inUse('exchange', exchange.name, exchange.vhost);
  }

  /**
   * `id` is used if the queue is new. `isUnique`: the broker generated the name.
   * @returns the queue of this name, which another client may have declared first
   */
  async addQueue(vhost: string, declared: NewQueue, id: string, isUnique: boolean): Promise<KnownQueue> {
    const { name, durable, exclusive, autoDelete, deadLetterUser } = declared;
    const key = keyOf('queue', vhost, name);
    const tables = { arguments: saveTable(declared.arguments) };
    const entry: QueueEntry = {
      kind: 'queue',
      vhost,
      name,
      id,
      durable,
      exclusive,
      autoDelete,
      ...tables,
      ...(deadLetterUser && { deadLetterUser }),
      ...(declared.separateTopic && { separateTopic: declared.separateTopic }),
    };
    const add = async (): Promise<KnownQueue> => {
      for (;;) {
        if (this.#rows.kept.has(keptKeyOf(key))) await this.#kept.settle(key);
        const host = this.catalog.host(vhost);
        if (host === undefined) throw vhostDeletedError(vhost);
        const known = host.queues.get(name);
        if (known !== undefined) return known;
        checkLimits(this.catalog, tables.arguments);
        if (this.#rows.get(key) !== undefined) await this.#unfinished.finish(key);
        else if (isInMemory(declared)) await this.#addLocal({ ...entry, node: this.#ctx.node.id });
        else {
          const progress = this.#kept.progressFor(key) ?? restoredProgressIn(this.#ctx.storage, this.#topicOf(entry));
          const unchanged = [key, keptKeyOf(key), ...hostKeys(vhost)];
          await this.#rows.commit({ unchanged, puts: [[key, creating({ ...entry, ...(progress && { progress }) })]] });
        }
      }
    };
    const addWithinLimit = (): Promise<KnownQueue> => this.limits.addQueue(this.catalog.host(vhost), name, add);
    return isUnique ? await addWithinLimit() : await this.#locks.hold(key, addWithinLimit);
  }

  /** For topic-backed queues only. */
  async setDeadLetterUser({ vhost, name, id }: QueueIdentity, deadLetterUser: StoredPrincipal): Promise<void> {
    const key = keyOf('queue', vhost, name);
    const row = this.#rows.get(key);
    if (row?.kind === 'queue' && row.id === id)
      await this.#commit({ unchanged: [key], puts: [[key, { ...row, deadLetterUser }]] });
  }

  /** Does not wait for a table to copy the queue's topic. If the rest of the deletion fails, `repair` finishes it. */
  deleteUnusedQueue(queue: QueueIdentity, isOrphan = false): Promise<void> {
    const topic = this.#topicOf(queue);
    if (topic === undefined || tableSettingsOf(topic.settings) === undefined)
      return this.deleteQueue(queue, { isOrphan });
    return new Promise(
      (onHidden, reject) => void this.deleteQueue(queue, { isOrphan, onHidden }).then(onHidden, reject),
    );
  }

  /** Brings back the queue that was deleted with this topic. Never rejects: after a failure, `repair` does it. */
  async topicRestored(topic: string): Promise<void> {
    await this.#kept.settleAll(topic).catch((err: unknown) => {
      if (!this.#isClosed) this.#ctx.logger.warn({ err, topic }, 'cannot restore the AMQP queue of a topic yet');
    });
  }

  /**
   * `onHidden` is called when clients no longer see a topic-backed queue, before its topic is deleted. `isOrphan`: the
   * topic was deleted first.
   */
  async deleteQueue(
    { vhost, name, id, node }: QueueIdentity,
    { onHidden, isOrphan = false }: { onHidden?(): void; readonly isOrphan?: boolean } = {},
  ): Promise<void> {
    if (node !== undefined) return await this.#changeAt(node, id, undefined);
    const key = keyOf('queue', vhost, name);
    await this.#locks.hold(key, async () => {
      for (let row = this.#rows.get(key); row?.kind === 'queue' && row.id === id; row = this.#rows.get(key))
        if (row.unfinished === 'deleting') await this.#unfinished.finish(key, onHidden);
        else {
          const kept = await this.#kept.keep(row, isOrphan);
          if (isOrphan && isUndone(this.#topicOf(row))) return;
          if (this.#rows.get(key) !== row) continue;
          await this.#commit({ unchanged: [key], puts: [[key, { ...row, unfinished: 'deleting' }]], ...kept });
        }
      await this.#kept.settle(key);
    });
  }

  /** @returns 'gone' if the source or destination was deleted meanwhile */
  async bind(resolved: ResolvedBinding): Promise<'added' | 'exists' | 'gone'> {
    const { source, destination, routingKey } = resolved;
    const { vhost, routing } = source;
    const key = bindingKeyOf(source.id, destination.id, routingKey, resolved.arguments);
    const entry: BindingEntry = {
      kind: 'binding',
      vhost,
      source: source.id,
      destination: destination.id,
      routing,
      routingKey,
      arguments: saveTable(resolved.arguments),
    };
    const node = nodeOf(destination);
    while (this.#hasBothEnds(entry)) {
      if (this.catalog.binding(key) !== undefined) return 'exists';
      checkLimits(this.catalog, entry.arguments);
      if (node !== undefined) {
        await this.#changeAt(node, key, entry);
        return this.#hasBothEnds(entry) ? 'added' : 'gone';
      }
      const unchanged = [
        keyOf('exchange', vhost, source.name),
        keyOf(destination.kind, vhost, destination.name),
      ] as const;
      if (await this.#binds.put(key, entry, unchanged)) return 'added';
    }
    return 'gone';
  }

  /** @returns false if the binding is known not to have existed */
  async unbind({ source, destination, routingKey, arguments: table }: ResolvedBinding): Promise<boolean> {
    const key = bindingKeyOf(source.id, destination.id, routingKey, table);
    const node = nodeOf(destination);
    if (node !== undefined) return await this.#changeAt(node, key, undefined).then(() => true);
    const binding = await this.find(() => this.catalog.binding(key));
    if (binding !== undefined) await this.#dropBindings([binding]);
    return binding !== undefined;
  }

  /** Finishes operations that were left incomplete, for example by a crash. */
  async repair(): Promise<void> {
    await this.catchUp();
    const pace = new Pace(this.#ctx.clock);
    const dangling: KnownBinding[] = [];
    await pace.map(this.catalog.bindings(), (binding) => this.#hasBothEnds(binding) || dangling.push(binding));
    await this.#dropBindings(
      dangling.filter((binding) => !this.#hasBothEnds(binding) && !this.#rows.isAhead(binding.key)),
    );
    const unfinished: string[] = [];
    await pace.map(
      this.#rows.entries(),
      ([key, row]) => row.kind === 'queue' && row.unfinished && unfinished.push(key),
    );
    await Promise.all(unfinished.map((key) => this.#locks.hold(key, () => this.#unfinished.finish(key))));
    await this.#kept.settleAll();
    await this.#ttlHistories.deleteOrphans();
    await this.store.deleteOrphans?.();
    await this.store.releaseAbandoned(() => this.#rows.readQueueIds());
  }

  /** @returns false if `ifUnused` is set and the exchange has bindings */
  async #deleteExchange({ vhost, name, id }: KnownExchange, ifUnused: boolean): Promise<boolean> {
    const key = keyOf('exchange', vhost, name);
    for (let tries = 0; this.catalog.byId(id) !== undefined; tries++) {
      if (ifUnused && this.catalog.isBound(id)) return false;
      await this.#commit({
        unchanged: ifUnused && tries < MAX_STRICT_ATTEMPTS ? [key, HEAD_KEY] : [key],
        deletes: [key],
      });
    }
    await this.#dropBindingsOf(id);
    return true;
  }

  #dropBindingsOf(id: string): Promise<void> {
    return this.#dropBindings([...this.catalog.bindingsFrom(id), ...this.catalog.bindingsTo(id)]);
  }

  /**
   * Removes the bindings from Meta and from this node's memory, and each auto-delete exchange left without bindings.
   * Other nodes remove their in-memory bindings in `repair`.
   */
  async #dropBindings(bindings: readonly KnownBinding[]): Promise<void> {
    if (bindings.length === 0) return;
    const stored: string[] = [];
    await new Pace(this.#ctx.clock).map(bindings, ({ key }) => {
      this.#memory.set(key, undefined);
      if (this.#rows.get(key) !== undefined) stored.push(key);
    });
    const deleteSome = async (): Promise<void> => {
      while (stored.length > 0) await this.#commit({ deletes: stored.splice(-MAX_DELETES_PER_COMMIT) });
    };
    await Promise.all(Array.from({ length: COMMIT_CONCURRENCY }, deleteSome));
    await this.#memory.broadcast();
    for (const id of new Set(bindings.map(({ source }) => source))) {
      const source = this.catalog.byId(id);
      if (source?.kind === 'exchange' && source.autoDelete) await this.#deleteExchange(source, true);
    }
  }

  async #addLocal(entry: QueueEntry): Promise<void> {
    await this.store.create(this.catalog.identityOf(entry));
    this.#memory.set(entry.id, { ...entry, declaredAt: this.#ctx.clock.wall() });
    await this.#memory.broadcast();
  }

  async #changeAt(node: number, key: string, entry: BindingEntry | undefined): Promise<void> {
    if (node === this.#ctx.node.id) await this.#changeLocal(key, entry);
    else await this.#peers?.call(node, 'change', { key, entry: entry ?? null });
  }

  async #changeLocal(key: string, entry: Entry | undefined): Promise<void> {
    if (entry?.kind === 'binding') {
      if (await this.find(() => this.#hasBothEnds(entry) || undefined)) this.#memory.set(key, entry);
      return await this.#memory.broadcast();
    }
    const before = this.#memory.own(key);
    const binding = this.catalog.binding(key);
    if (binding !== undefined) return await this.#dropBindings([binding]);
    if (before?.kind !== 'queue') return;
    this.#memory.set(key, undefined);
    await Promise.all([
      this.#dropBindingsOf(key),
      this.#memory.broadcast(),
      this.store.destroy(this.catalog.identityOf(before)),
    ]);
  }

  async #commit(change: Change): Promise<boolean> {
    if (!(await this.#rows.commit(change))) return false;
    await this.#peers?.callAll('reach', this.#rows.revision);
    return true;
  }

  async #changePolicy(
    policy: PolicyName,
    next: PolicyEntry | undefined,
    commit: () => Promise<unknown>,
  ): Promise<void> {
    // two concurrent changes could alter a TTL that neither alters alone
    await this.#locks.hold(keyOf('vhost', policy.vhost), async () => {
      await this.catchUp();
      const host = this.catalog.host(policy.vhost);
      if (host !== undefined) {
        const set = policy.isOperator ? 'operatorPolicies' : 'policies';
        const after = { ...host, [set]: host[set].with(policy.name, next) };
        const { clock, storage } = this.#ctx;
        await new Pace(clock).map([...host.queues.values()], (queue) => checkProtectedLimits(storage, queue, after));
        await this.#ttlHistories.endPeriods(host, after);
      }
      await commit();
    });
    await Promise.all([this.#policyUpdates.finished(), this.#peers?.callAll('applied', null)]);
  }

  /** Whether a restore has brought back a deleted queue, and the messages of the next one with that name. */
  #wasReplaced(queue: QueueEntry): boolean {
    const topic = this.#topicOf(queue);
    return topic !== undefined && getTopicHold(topic)?.replaces === queue.id;
  }

  #topicOf({ vhost, name, separateTopic }: QueueEntry | QueueIdentity): Topic | undefined {
    return this.#ctx.storage.topic(separateTopic ?? this.store.topicOf(vhost, name));
  }

  #hasBothEnds({ source, destination }: Pick<BindingEntry, 'source' | 'destination'>): boolean {
    return this.catalog.byId(source) !== undefined && this.catalog.byId(destination) !== undefined;
  }

  #maintenance(name: string, intervalMs: number, work: () => Promise<void>): Loop {
    const { clock, logger } = this.#ctx;
    const round = (): Promise<void> =>
      work().catch((err: unknown) => {
        if (!this.#isClosed) logger.warn({ err }, 'topology maintenance failed');
      });
    return new Loop({ name, intervalMs, clock, logger, round });
  }
}

function hostKeys(vhost: string): string[] {
  return vhost === DEFAULT_HOST ? [] : [keyOf('vhost', vhost)];
}

function creating(entry: QueueEntry): QueueEntry {
  return { ...entry, unfinished: 'creating' };
}

function nodeOf(destination: KnownExchange | KnownQueue): number | undefined {
  return destination.kind === 'queue' ? destination.identity.node : undefined;
}

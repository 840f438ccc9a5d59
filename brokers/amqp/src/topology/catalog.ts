import type { AmqpResource } from '@robustmq/broker-common/internal/access';
import type { FieldTable } from '../model/message.ts';
import type { QueueIdentity, QueueStore, StoredQueue } from '../model/stored-queue.ts';
import {
  type BindingEntry,
  CONSISTENT_HASH,
  type Entry,
  type ExchangeEntry,
  type PolicyEntry,
  type QueueEntry,
  type Routing,
  ttlHistoryKeyOf,
} from './entries.ts';
import { loadTable, textOf } from './fields.ts';
import { NameMap } from './name-map.ts';
import { type AppliedPolicies, applyPolicies, type HostPolicies } from './policies/applied.ts';
import { PolicySet } from './policies/policy-set.ts';
import { ConsistentHashRouter } from './routers/consistent-hash.ts';
import { DirectRouter } from './routers/direct.ts';
import { FanoutRouter } from './routers/fanout.ts';
import { HeadersRouter } from './routers/headers.ts';
import { type Route, type Router, SetMap } from './routers/router.ts';
import { TopicRouter } from './routers/topic.ts';

export const DEFAULT_HOST = '/';

export interface KnownExchange extends Omit<ExchangeEntry, 'arguments' | 'policy'> {
  readonly arguments: FieldTable;
  /** See `PolicyTarget`. */
  readonly imported: FieldTable;
  applied: AppliedPolicies;
  alternate: string | undefined;
  /** The resource that access rules refer to. */
  readonly resource: AmqpResource;
}

export interface KnownQueue {
  readonly kind: 'queue';
  readonly id: string;
  readonly name: string;
  /** The arguments as declared. `identity` has the effective ones. */
  readonly arguments: FieldTable;
  /** See `PolicyTarget`. */
  readonly imported: FieldTable;
  applied: AppliedPolicies;
  readonly identity: QueueIdentity;
  readonly queue: StoredQueue;
  /** The topic that holds the messages, unless they are in memory. */
  readonly topicName: string;
  readonly resource: AmqpResource;
  /** Among queues of one name, the highest rank has the name. */
  readonly rank: number;
  /** When this node last enqueued a batch of a wide fanout, in monotonic ms. */
  lastBatchAt?: number;
}

export interface KnownBinding extends Route, Omit<BindingEntry, 'arguments'> {
  readonly key: string;
}

export interface ResolvedBinding {
  readonly source: KnownExchange;
  readonly destination: KnownExchange | KnownQueue;
  readonly routingKey: string;
  readonly arguments: FieldTable;
}

export interface KnownHost extends HostPolicies {
  readonly name: string;
  readonly exchanges: NameMap<KnownExchange>;
  readonly limits: Map<string, number>;
  readonly queues: NameMap<KnownQueue>;
}

type CatalogStore = Pick<QueueStore, 'open' | 'topicOf' | 'isForeignTopic' | 'leavesQueueName'>;

const ROUTERS: Readonly<Record<Routing, new (nameOf: (id: string) => string | undefined) => Router>> = {
  [CONSISTENT_HASH]: ConsistentHashRouter,
  direct: DirectRouter,
  fanout: FanoutRouter,
  topic: TopicRouter,
  headers: HeadersRouter,
};

const PREDECLARED: Readonly<Record<string, Routing>> = {
  '': 'direct',
  'amq.direct': 'direct',
  'amq.fanout': 'fanout',
  'amq.headers': 'headers',
  'amq.match': 'headers',
  'amq.topic': 'topic',
};

export function isPredeclared(exchange: string): boolean {
  return Object.hasOwn(PREDECLARED, exchange);
}

/**
 * This node's view of the topology, built from Meta and from the in-memory entries of each node. Entries may arrive in
 * any order: a binding is effective while both its ends exist.
 */
export class Catalog {
  readonly #store: CatalogStore;
  /** Includes virtual hosts of which only the contents have arrived so far. */
  readonly #hosts = new Map<string, KnownHost>();
  readonly #hostNames = new Set([DEFAULT_HOST]);
  readonly #entries = new Map<string, Entry>();
  readonly #byId = new Map<string, KnownExchange | KnownQueue>();
  /**
   * Queues shadowed by another queue of the same name: partitioned nodes declared both, or a deletion has not arrived
   * yet.
   */
  readonly #shadowed = new Set<KnownQueue>();
  readonly #bindings = new Map<string, KnownBinding>();
  readonly #bySource = new SetMap<KnownBinding>();
  readonly #byDestination = new SetMap<KnownBinding>();
  readonly #routers = new Map<string, Router>();

  constructor(store: CatalogStore) {
    this.#store = store;
  }

  /** The number of entries of all kinds. */
  get size(): number {
    return this.#entries.size;
  }

  get shadowed(): ReadonlySet<KnownQueue> {
    return this.#shadowed;
  }

  host(name: string): KnownHost | undefined {
    return this.#hostNames.has(name) ? this.#contentsOf(name) : undefined;
  }

  hosts(): KnownHost[] {
    return [...this.#hostNames].sort().map((name) => this.#contentsOf(name));
  }

  byId(id: string): KnownExchange | KnownQueue | undefined {
    return this.#byId.get(id);
  }

  /** The queue with its effective arguments. */
  identityOf(entry: QueueEntry): QueueIdentity {
    return identityOf(entry, applyPolicies(this.#contentsOf(entry.vhost), { ...entry, ...tablesOf(entry) }));
  }

  /** Applies the current policies to the existing queues and exchanges of a virtual host, one per step. */
  *reapplyPolicies(vhost: string): Generator<undefined, void> {
    const host = this.#contentsOf(vhost);
    const shadowed = [...this.#shadowed].filter(({ identity }) => identity.vhost === vhost);
    for (const known of [...host.exchanges.values(), ...host.queues.values(), ...shadowed]) {
      yield;
      const before = known.applied;
      known.applied = applyPolicies(host, known, before);
      const { effective } = known.applied;
      if (effective === before.effective || this.#byId.get(known.id) !== known) continue;
      if (known.kind === 'exchange') known.alternate = textOf(effective.get('alternate-exchange'));
      else {
        known.identity.arguments = effective;
        known.identity.hasPolicyRoute = known.applied.hasPolicyRoute;
        known.queue.argumentsChanged();
      }
    }
  }

  /** The resource that is authorized for a queue or an exchange, whether it exists or not. */
  resourceOf(vhost: string, kind: 'queue' | 'exchange', name: string): AmqpResource {
    const topic = this.#store.topicOf(vhost, name);
    const amqp = { vhost, name, topic };
    if (kind === 'exchange') return { type: 'topic', name: topic, amqp };
    const isForeign = (): boolean => {
      const known = this.#hosts.get(vhost)?.queues.get(name);
      if (known === undefined) return this.#store.isForeignTopic(topic) && !this.#store.leavesQueueName(topic);
      // an in-memory queue does not use the topic of its name
      return known.identity.node === undefined && this.#store.isForeignTopic(known.topicName);
    };
    return { type: 'topic', name: topic, amqp, isForeign };
  }

  binding(key: string): KnownBinding | undefined {
    return this.#bindings.get(key);
  }

  bindings(): Iterable<KnownBinding> {
    return this.#bindings.values();
  }

  bindingsFrom(id: string): ReadonlySet<KnownBinding> {
    return this.#bySource.get(id);
  }

  bindingsTo(id: string): ReadonlySet<KnownBinding> {
    return this.#byDestination.get(id);
  }

  isBound(id: string): boolean {
    for (const { destination } of this.#bySource.get(id)) if (this.#byId.has(destination)) return true;
    return false;
  }

  routerOf(id: string): Router | undefined {
    return this.#routers.get(id);
  }

  /** After a policy has changed, the caller runs {@link reapplyPolicies}. @returns the previous entry */
  set(key: string, entry: Entry | undefined): Entry | undefined {
    const before = this.#entries.get(key);
    if (before !== undefined && JSON.stringify(before) === JSON.stringify(entry)) return before;
    const known = entry?.kind === 'queue' ? this.#byId.get(entry.id) : undefined;
    // if only the dead-letter user has changed, update the queue in place so that it keeps its consumers
    if (known?.kind === 'queue' && entry?.kind === 'queue' && before !== undefined && isSameExceptUser(before, entry)) {
      known.identity.deadLetterUser = entry.deadLetterUser;
      this.#entries.set(key, entry);
      return before;
    }
    if (before !== undefined) this.#remove(key, before);
    if (entry !== undefined) this.#add(key, entry);
    return before;
  }

  #add(key: string, entry: Entry): void {
    this.#entries.set(key, entry);
    const host = this.#contentsOf(entry.vhost);
    if (entry.kind === 'vhost') this.#hostNames.add(entry.vhost);
    else if (entry.kind === 'policy') policiesOf(host, entry).add(entry);
    else if (entry.kind === 'limit') host.limits.set(entry.name, entry.value);
    else if (entry.kind === 'ttl-history') this.#updateTtlHistory(entry.queue);
    else if (entry.kind === 'exchange') this.#addExchange(host, entry);
    else if (entry.kind === 'binding') this.#addBinding({ ...entry, key, arguments: loadTable(entry.arguments) });
    else if (entry.unfinished === undefined) this.#addQueue(host, entry);
  }

  #remove(key: string, entry: Entry): void {
    this.#entries.delete(key);
    const host = this.#contentsOf(entry.vhost);
    if (entry.kind === 'vhost') this.#hostNames.delete(entry.vhost);
    else if (entry.kind === 'policy') policiesOf(host, entry).delete(entry.name);
    else if (entry.kind === 'limit') host.limits.delete(entry.name);
    else if (entry.kind === 'ttl-history') this.#updateTtlHistory(entry.queue);
    else if (entry.kind === 'binding') this.#removeBinding(key);
    else if (entry.kind === 'queue') this.#removeQueue(host, entry.id);
    else {
      host.exchanges.delete(entry.name);
      this.#byId.delete(entry.id);
    }
  }

  #contentsOf(vhost: string): KnownHost {
    let host = this.#hosts.get(vhost);
    if (host !== undefined) return host;
    host = {
      name: vhost,
      exchanges: new NameMap(),
      limits: new Map(),
      queues: new NameMap(),
      policies: new PolicySet(),
      operatorPolicies: new PolicySet(),
    };
    this.#hosts.set(vhost, host);
    for (const [name, type] of Object.entries(PREDECLARED))
      this.#addExchange(host, {
        kind: 'exchange',
        vhost,
        name,
        id: `${name}@${vhost}`,
        type,
        routing: type,
        durable: true,
        autoDelete: false,
        internal: false,
        arguments: [],
      });
    return host;
  }

  #addExchange(host: KnownHost, entry: ExchangeEntry): void {
    const tables = tablesOf(entry);
    const applied = applyPolicies(host, { ...entry, ...tables });
    const exchange: KnownExchange = {
      ...entry,
      ...tables,
      applied,
      alternate: textOf(applied.effective.get('alternate-exchange')),
      resource: this.resourceOf(entry.vhost, 'exchange', entry.name || 'amq.default'),
    };
    host.exchanges.set(entry.name, exchange);
    this.#byId.set(entry.id, exchange);
  }

  #addQueue(host: KnownHost, entry: QueueEntry): void {
    const { id, name, vhost } = entry;
    const tables = tablesOf(entry);
    const applied = applyPolicies(host, { ...entry, ...tables });
    const identity = identityOf(entry, applied);
    const resource = this.resourceOf(vhost, 'queue', name);
    const queue = this.#store.open(identity);
    const topicName = entry.separateTopic ?? resource.name;
    const known: KnownQueue = {
      kind: 'queue',
      id,
      name,
      // a topic-backed queue keeps its name, and otherwise the newest queue gets it
      rank: entry.declaredAt ?? Infinity,
      ...tables,
      applied,
      identity,
      resource,
      queue,
      topicName,
    };
    this.#byId.set(id, known);
    this.#updateTtlHistory(id);
    this.#assignName(host, known);
  }

  /** The result does not depend on the order of arrival, so all nodes agree. */
  #assignName(host: KnownHost, known: KnownQueue): void {
    const other = host.queues.get(known.name);
    const wins = other === undefined || (known.rank === other.rank ? known.id > other.id : known.rank > other.rank);
    this.#shadowed.delete(known);
    if (other !== undefined) this.#shadowed.add(wins ? other : known);
    if (wins) host.queues.set(known.name, known);
  }

  #updateTtlHistory(id: string): void {
    const known = this.#byId.get(id);
    const entry = this.#entries.get(ttlHistoryKeyOf(id));
    if (known?.kind === 'queue') known.identity.ttlHistory = entry?.kind === 'ttl-history' ? entry.periods : undefined;
  }

  #removeQueue(host: KnownHost, id: string): void {
    const known = this.#byId.get(id);
    if (known?.kind !== 'queue') return;
    this.#byId.delete(id);
    if (!this.#shadowed.delete(known)) {
      host.queues.delete(known.name);
      for (const next of [...this.#shadowed])
        if (next.name === known.name && next.identity.vhost === host.name) this.#assignName(host, next);
    }
    known.queue.close();
  }

  #addBinding(binding: KnownBinding): void {
    this.#bindings.set(binding.key, binding);
    this.#bySource.add(binding.source, binding);
    this.#byDestination.add(binding.destination, binding);
    const router = this.#routers.get(binding.source) ?? new ROUTERS[binding.routing]((id) => this.#byId.get(id)?.name);
    this.#routers.set(binding.source, router);
    router.add(binding);
  }

  #removeBinding(key: string): void {
    const binding = this.#bindings.get(key);
    if (binding === undefined) return;
    this.#bindings.delete(key);
    this.#bySource.delete(binding.source, binding);
    this.#byDestination.delete(binding.destination, binding);
    if (this.#bySource.get(binding.source).size === 0) this.#routers.delete(binding.source);
    else this.#routers.get(binding.source)?.remove(binding);
  }
}

export function policiesOf(host: HostPolicies, { isOperator }: Pick<PolicyEntry, 'isOperator'>): PolicySet {
  return isOperator ? host.operatorPolicies : host.policies;
}

function identityOf(entry: QueueEntry, { effective, hasPolicyRoute }: AppliedPolicies): QueueIdentity {
  const { vhost, name, id, durable, exclusive, autoDelete, node, deadLetterUser } = entry;
  return {
    vhost,
    name,
    id,
    durable,
    exclusive,
    autoDelete,
    node,
    deadLetterUser,
    hasPolicyRoute,
    arguments: effective,
    separateTopic: entry.separateTopic,
    progress: entry.progress,
  };
}

function isSameExceptUser(a: Entry, b: Entry): boolean {
  return JSON.stringify({ ...a, deadLetterUser: undefined }) === JSON.stringify({ ...b, deadLetterUser: undefined });
}

function tablesOf(entry: ExchangeEntry | QueueEntry): { arguments: FieldTable; imported: FieldTable } {
  return { arguments: loadTable(entry.arguments), imported: loadTable(entry.policy ?? []) };
}

/** Topology entries as plain values, the form in which they are stored in Meta and sent between nodes. */
import { createHash } from 'node:crypto';
import type { StoredPrincipal } from '@robustmq/broker-common/internal/access';
import type { FieldTable } from '../model/message.ts';
import type { TopicChoice } from '../model/stored-queue.ts';
import type { TtlHistory } from '../model/ttl-history.ts';
import type { QueueRules } from '../queue/rules.ts';
import { comparableTable, type SavedTable } from './fields.ts';

export type Entry = HostEntry | ExchangeEntry | QueueEntry | BindingEntry | PolicyEntry | LimitEntry | TtlHistoryEntry;

export interface HostMetadata {
  readonly description?: string;
  readonly tags?: readonly string[];
  readonly defaultQueueType?: QueueRules['type'];
  readonly isProtected?: boolean;
}

export interface HostEntry extends HostMetadata {
  readonly kind: 'vhost';
  readonly vhost: string;
}

export const CONSISTENT_HASH = 'x-consistent-hash';
export const ROUTINGS: readonly Routing[] = ['direct', 'fanout', 'topic', 'headers', CONSISTENT_HASH];
export type Routing = 'direct' | 'fanout' | 'topic' | 'headers' | typeof CONSISTENT_HASH;

interface DeclaredEntry {
  readonly vhost: string;
  readonly name: string;
  /**
   * Each new declaration gets a new id, so the bindings of a deleted queue or exchange with the same name do not apply
   * to it.
   */
  readonly id: string;
  readonly durable: boolean;
  readonly autoDelete: boolean;
  readonly arguments: SavedTable;
  /** Arguments that were copied from a policy. Only read: see stored/imported-policies.ts. */
  readonly policy?: SavedTable;
}

export interface ExchangeEntry extends DeclaredEntry {
  readonly kind: 'exchange';
  readonly type: string;
  readonly routing: Routing;
  readonly internal: boolean;
}

export interface QueueEntry extends DeclaredEntry, TopicChoice {
  readonly kind: 'queue';
  readonly exclusive: boolean;
  /** The node that holds the queue in memory. */
  readonly node?: number;
  /** When an in-memory queue was declared, in wall ms. */
  readonly declaredAt?: number;
  /** The user who set up the queue's dead-letter route. */
  readonly deadLetterUser?: StoredPrincipal;
  /**
   * Set while the queue's topic is being created or deleted. Clients do not see such a queue, and after a crash any
   * node finishes the work.
   */
  readonly unfinished?: 'creating' | 'deleting';
  /** See `QueueIdentity`. */
  readonly progress?: string;
}

/** A deleted queue that returns if its topic is restored (see kept-queues.ts). */
export interface KeptQueue {
  readonly queue: QueueEntry;
  readonly topic: string;
  readonly bindings: readonly KeptBinding[];
  /** The queue was deleted because its topic was. */
  readonly isOrphan: boolean;
}

export interface KeptBinding extends Pick<BindingEntry, 'routing' | 'routingKey' | 'arguments'> {
  /** A name, not an id. */
  readonly exchange: string;
}

export interface BindingEntry {
  readonly kind: 'binding';
  readonly vhost: string;
  /** `source` and `destination` are ids, not names. */
  readonly source: string;
  readonly destination: string;
  /** The routing type of the source, which a node may learn of after the binding. */
  readonly routing: Routing;
  readonly routingKey: string;
  readonly arguments: SavedTable;
}

export interface PolicyEntry {
  readonly kind: 'policy';
  readonly vhost: string;
  readonly name: string;
  readonly isOperator: boolean;
  readonly pattern: string;
  /** Only the tag `policymaker` authorized it, so its routes stay off the topics of other protocols. */
  readonly isConfined?: true;
  readonly applyTo: string;
  readonly priority: number;
  readonly definition: SavedTable;
  /** The user who set the policy. If the policy is confined, this user's deny rules apply to its routes. */
  readonly user: StoredPrincipal;
  /** Distinguishes the author of a confined policy from other users that have had its name. */
  readonly userGeneration?: number;
}

export type PolicyName = Pick<PolicyEntry, 'vhost' | 'name' | 'isOperator'>;

export interface TtlHistoryEntry {
  readonly kind: 'ttl-history';
  readonly vhost: string;
  /** The queue's id. */
  readonly queue: string;
  readonly periods: TtlHistory;
}

/** One limit of a virtual host. */
export interface LimitEntry {
  readonly kind: 'limit';
  readonly vhost: string;
  readonly name: string;
  readonly value: number;
}

/** The key of an entry. Names are hashed, because two 255-byte names do not fit in a Meta key. */
export function keyOf(kind: 'vhost' | 'exchange' | 'queue' | 'limit', vhost: string, name = ''): string {
  return `${kind}/${digestOf([vhost, name])}`;
}

export function keptKeyOf(queueKey: string): string {
  return `kept-${queueKey}`;
}

/** These keys sort before those of queues, so a starting node never serves a queue without its policy. */
export function policyKeyOf({ vhost, name, isOperator }: PolicyName): string {
  return `0-${isOperator ? 'operator-policy' : 'policy'}/${digestOf([vhost, name])}`;
}

/** These keys sort before those of policies, so a node never applies a new TTL without knowing the earlier ones. */
export function ttlHistoryKeyOf(queueId: string): string {
  return `-ttl-history/${queueId}`;
}

export function bindingKeyOf(source: string, destination: string, routingKey: string, table: FieldTable): string {
  return `binding/${digestOf([source, destination, routingKey, comparableTable(table)])}`;
}

export function digestOf(parts: readonly string[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('base64url').slice(0, 22);
}

/** Whether a queue keeps its messages in memory rather than in a topic. */
export function isInMemory({
  exclusive,
  autoDelete,
  durable,
}: Pick<QueueEntry, 'exclusive' | 'autoDelete' | 'durable'>): boolean {
  return exclusive || (autoDelete && !durable);
}

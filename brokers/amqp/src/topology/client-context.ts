import {
  Access,
  type AmqpPermissions,
  type AmqpResource,
  type AmqpTarget,
  type TaggedResource,
} from '@robustmq/broker-common/internal/access';
import type { BrokerContext, Operation, Principal, Resource } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import type { KnownExchange, KnownHost } from './catalog.ts';
import { describeResource, type Kind, vhostDeletedError } from './refusals.ts';
import { hasRightsIn, type Subject, through } from './rights.ts';
import type { Topology } from './topology.ts';

const IMPERSONATION: TaggedResource = { type: 'cluster', amqp: { tag: 'impersonator' } };

/**
 * A user in a virtual host. Access rules refer to topics: a queue maps to its topic, and an exchange to the topic that
 * a queue of the same name would have. RabbitMQ's permissions refer to their own names.
 */
export class ClientContext {
  readonly ctx: BrokerContext;
  readonly topology: Topology;
  readonly vhost: string;
  /** The user name that the client logged in with, used in error messages. */
  readonly user: string;
  /** Replaced when the client sends a new token or password. */
  principal: Principal;
  readonly #permissions: AmqpPermissions | undefined;

  constructor(ctx: BrokerContext, topology: Topology, vhost: string, principal: Principal, user: string) {
    this.ctx = ctx;
    this.topology = topology;
    this.vhost = vhost;
    this.user = user;
    this.principal = principal;
    this.#permissions = Access.of(ctx.accessControl)?.store.amqp;
  }

  /** @throws CONNECTION_FORCED */
  get host(): KnownHost {
    const host = this.topology.catalog.host(this.vhost);
    if (host === undefined) throw vhostDeletedError(this.vhost);
    return host;
  }

  /** Whether the user has a RabbitMQ permission in the virtual host. */
  get hasPermission(): boolean {
    return this.#permissions?.get(this.principal.name)?.in(this.vhost) !== undefined;
  }

  get mayImpersonate(): boolean {
    return this.#permissions !== undefined && this.ctx.authorizer.wouldAllow(this.principal, 'write', IMPERSONATION);
  }

  may(operation: Operation, kind: Subject, name: string): boolean {
    return this.ctx.authorizer.wouldAllow(this.principal, operation, this.#resourceOf(kind, name));
  }

  /** Decides on the queues that a message reaches. Rules must allow each queue, and a permission only the exchange. */
  mayWriteThrough(exchange: KnownExchange): (resource: Resource) => boolean {
    return this.hasPermission ? (resource) => this.#mayWrite(through(exchange.resource, resource)) : this.#mayWrite;
  }

  readonly #mayWrite = (resource: Resource): boolean =>
    this.ctx.authorizer.wouldAllow(this.principal, 'write', resource);

  /** Pass `resource` if it is already known. @throws ACCESS_REFUSED */
  allow(operation: Operation, kind: Subject, name: string, resource: Resource = this.#resourceOf(kind, name)): void {
    if (!this.ctx.authorizer.authorize(this.principal, operation, resource)) throw this.refusal(kind, name, operation);
  }

  /** Authorizes consuming from or purging a queue that others may consume from too. @throws ACCESS_REFUSED */
  allowTaking(name: string): void {
    const resource = { ...this.#resourceOf('queue', name), affectsOthers: true };
    if (this.ctx.authorizer.authorize(this.principal, 'read', resource)) return;
    const refusal = this.refusal('queue', name, 'read');
    if (!this.may('read', 'queue', name)) throw refusal;
    throw new AmqpError(
      'ACCESS_REFUSED',
      `the role read cannot remove messages. Ask for an access rule that allows read on the queue: ${refusal.message}`,
    );
  }

  /** For an operation where a RabbitMQ permission needs another right than the usual one. @throws ACCESS_REFUSED */
  allowNeeding(needs: NonNullable<AmqpTarget['needs']>, operation: Operation, kind: Kind, name: string): void {
    this.allow(operation, kind, name, withTarget(this.#resourceOf(kind, name), { needs }));
  }

  /** Whether the user may have a topic permission for the exchange. */
  hasKeyRestrictions({ type }: KnownExchange): boolean {
    return type === 'topic' && (this.#permissions?.get(this.principal.name)?.row.topicPermissions.length ?? 0) > 0;
  }

  /** Applies the user's topic permission. `clientId` is an MQTT client's. @throws ACCESS_REFUSED */
  allowKey(operation: 'write' | 'read', exchange: KnownExchange, key: string, clientId?: string): void {
    if (!this.hasKeyRestrictions(exchange)) return;
    const resource = withTarget(exchange.resource, { routing: { key, clientId } });
    if (this.ctx.authorizer.authorize(this.principal, operation, resource)) return;
    const where = describeResource('exchange', exchange.name, this.vhost);
    throw new AmqpError('ACCESS_REFUSED', `access to topic '${key}' in ${where} refused for user '${this.user}'`);
  }

  /**
   * Authorizes a new queue that overrides an existing topic's retention or limits its writers.
   * @throws ACCESS_REFUSED
   */
  allowRestricting(name: string): void {
    const resource = this.#resourceOf('queue', name);
    if (this.ctx.authorizer.authorize(this.principal, 'alter-configs', resource)) return;
    // the advice comes first, since a reply text is cut at 255 bytes
    throw new AmqpError(
      'ACCESS_REFUSED',
      `a queue that overrides the retention of an existing topic, or limits its writers, needs alter-configs on it. Ask for that permission or use another name: ${this.refusal('queue', name).message}`,
    );
  }

  /** Writes the audit log entry for a completed change. */
  changed(operation: Operation, kind: Kind, name: string, details = ''): Promise<void> | undefined {
    const about = `AMQP ${describeResource(kind, name, this.vhost)}${details}`;
    this.ctx.authorizer.changed(this.principal, operation, this.#resourceOf(kind, name), about);
    return this.ctx.authorizer.auditSynced();
  }

  refusal(subject: Subject, name: string, missing?: Operation): AmqpError {
    const kind = subject === 'exchange' ? subject : 'queue';
    const resource = this.#resourceOf(kind, name);
    if (subject === 'routed-queue' && this.hasPermission && !this.may('write', 'exchange', 'amq.default'))
      return this.refusal('exchange', 'amq.default');
    const rule = missing === undefined ? 'an access rule' : `an access rule for ${missing}`;
    const isExplained = (this.hasPermission || missing !== undefined) && resource.isForeign?.() === true;
    const why = isExplained ? `: its topic belongs to another protocol, and needs ${rule}` : '';
    return new AmqpError(
      'ACCESS_REFUSED',
      `access to ${describeResource(kind, name, this.vhost)} refused for user '${this.user}'${why}`,
    );
  }

  /** @throws NOT_ALLOWED */
  checkVhostAccess(): void {
    if (hasRightsIn(this.ctx, this.topology.store, this.principal, this.vhost)) return;
    throw new AmqpError('NOT_ALLOWED', `access to vhost '${this.vhost}' refused for user '${this.user}'`);
  }

  #resourceOf(kind: Subject, name: string): AmqpResource {
    if (kind !== 'routed-queue') return this.topology.catalog.resourceOf(this.vhost, kind, name);
    return through(this.#resourceOf('exchange', 'amq.default'), this.#resourceOf('queue', name));
  }
}

function withTarget(resource: AmqpResource, more: Partial<AmqpTarget>): AmqpResource {
  return { ...resource, amqp: { ...resource.amqp, ...more } };
}

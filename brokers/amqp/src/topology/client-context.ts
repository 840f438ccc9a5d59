import type { BrokerContext, Operation, Principal, Resource } from '@robustmq/core';
import { wouldAllow } from '@robustmq/core/internal';
import { AmqpError } from '../errors.ts';
import type { KnownHost } from './catalog.ts';
import { describeResource, type Kind, vhostDeletedError } from './refusals.ts';
import { hasRightsIn } from './rights.ts';
import type { Topology } from './topology.ts';

/**
 * A user in a virtual host. Access rules refer to topics: a queue maps to its topic, and an exchange to the topic that
 * a queue of the same name would have.
 */
export class ClientContext {
  readonly ctx: BrokerContext;
  readonly topology: Topology;
  readonly vhost: string;
  /** The user name that the client logged in with, used in error messages. */
  readonly user: string;
  /** Replaced when the client sends a new token or password. */
  principal: Principal;

  constructor(ctx: BrokerContext, topology: Topology, vhost: string, principal: Principal, user: string) {
    this.ctx = ctx;
    this.topology = topology;
    this.vhost = vhost;
    this.user = user;
    this.principal = principal;
  }

  /** @throws CONNECTION_FORCED */
  get host(): KnownHost {
    const host = this.topology.catalog.host(this.vhost);
    if (host === undefined) throw vhostDeletedError(this.vhost);
    return host;
  }

  may(operation: Operation, name: string): boolean {
    return wouldAllow(this.ctx.authorizer, this.principal, operation, this.#resourceOf(name));
  }

  readonly mayWrite = (resource: Resource): boolean =>
    wouldAllow(this.ctx.authorizer, this.principal, 'write', resource);

  /** Pass `resource` if it is already known. @throws ACCESS_REFUSED */
  allow(operation: Operation, kind: Kind, name: string, resource: Resource = this.#resourceOf(name)): void {
    if (!this.ctx.authorizer.authorize(this.principal, operation, resource)) throw this.refusal(kind, name);
  }

  /**
   * Authorizes a new queue that overrides an existing topic's retention or limits its writers.
   * @throws ACCESS_REFUSED
   */
  allowRestricting(name: string): void {
    const resource = this.#resourceOf(name);
    if (this.ctx.authorizer.authorize(this.principal, 'alter-configs', resource)) return;
    // the advice comes first, since a reply text is cut at 255 bytes
    throw new AmqpError(
      'ACCESS_REFUSED',
      `a queue that overrides the retention of an existing topic, or limits its writers, needs alter-configs on it. Ask for that permission or use another name: ${this.refusal('queue', name).message}`,
    );
  }

  /** Writes the audit log entry for a completed change. */
  changed(operation: Operation, kind: Kind, name: string, details = ''): void {
    const about = `AMQP ${describeResource(kind, name, this.vhost)}${details}`;
    this.ctx.authorizer.changed?.(this.principal, operation, this.#resourceOf(name), about);
  }

  refusal(kind: Kind, name: string): AmqpError {
    return new AmqpError(
      'ACCESS_REFUSED',
      `access to ${describeResource(kind, name, this.vhost)} refused for user '${this.user}'`,
    );
  }

  /** @throws NOT_ALLOWED */
  checkVhostAccess(): void {
    if (hasRightsIn(this.ctx, this.topology.store, this.principal, this.vhost)) return;
    throw new AmqpError('NOT_ALLOWED', `access to vhost '${this.vhost}' refused for user '${this.user}'`);
  }

  #resourceOf(name: string): Resource {
    return this.topology.catalog.resourceOf(this.vhost, name);
  }
}

import type { TaggedResource } from '@robustmq/broker-common/internal/access';
import type {
  BrokerContext,
  HttpRequest,
  HttpResponse,
  HttpRoute,
  Listener,
  Operation,
  Resource,
} from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import type { AmqpSettings } from '../settings.ts';
import type { KnownHost } from '../topology/catalog.ts';
import type { Session } from '../topology/session.ts';
import type { Topology } from '../topology/topology.ts';
import type { OpenVirtualHosts } from '../topology/virtual-hosts.ts';
import type { MessageStats } from './message-stats.ts';
import type { NameFilter } from './name-filter.ts';
import type { NodeReports } from './node-reports.ts';

export interface ManagementContext {
  readonly ctx: BrokerContext<AmqpSettings>;
  readonly hosts: OpenVirtualHosts;
  readonly reports: NodeReports;
  readonly nameFilter: NameFilter;
  readonly stats: MessageStats;
  listeners(): readonly Listener[];
}

export interface Endpoint extends Omit<HttpRoute, 'handle'> {
  handle(call: Call): Promise<HttpResponse>;
}

export function endpoint(
  request: `${HttpRoute['method']} ${string}`,
  summary: string,
  handle: Endpoint['handle'],
): Endpoint {
  const [method, path] = request.split(' ') as [HttpRoute['method'], string]; // guaranteed by the type of `request`
  return { method, path: `/api/${path}`, summary, handle };
}

export const NO_CONTENT: HttpResponse = { status: 204 };

export function ok(body: object): HttpResponse {
  return { status: 200, body };
}

export function createdOrNoContent(isNew: boolean): HttpResponse {
  return isNew ? { status: 201 } : NO_CONTENT;
}

/** One management API request. Changes go through a session, as they would over AMQP, and are authorized there. */
export class Call {
  readonly managed: ManagementContext;
  readonly topology: Topology;
  readonly request: HttpRequest;
  /** Yields to the event loop while long lists are processed. */
  readonly pace: Pace;

  constructor(managed: ManagementContext, request: HttpRequest) {
    this.managed = managed;
    this.topology = managed.hosts.topology;
    this.request = request;
    this.pace = new Pace(managed.ctx.clock);
  }

  param(name: string): string {
    return this.request.params[name] ?? '';
  }

  /** The virtual host named in the path. @throws NOT_FOUND */
  get host(): KnownHost {
    return requireFound(this.topology.catalog.host(this.param('vhost')));
  }

  /** The virtual host named in the path, or all of them if the path names none. */
  get hosts(): KnownHost[] {
    return this.request.params.vhost === undefined ? this.topology.catalog.hosts() : [this.host];
  }

  /** Whether the user monitors the cluster, or may describe anything in the virtual host. */
  async maySee({ exchanges, queues }: KnownHost): Promise<boolean> {
    if (this.mayAs('alter', { tag: 'monitoring' })) return true;
    for (const contents of [exchanges, queues])
      for (const { resource } of contents.values()) {
        if (this.may('describe', resource)) return true;
        const turn = this.pace.step();
        if (turn !== undefined) await turn;
      }
    return false;
  }

  /** The name of the virtual host in the path. @throws NOT_FOUND, also if the user may not see it */
  async visibleHost(): Promise<string> {
    const { host } = this;
    return requireFound((await this.maySee(host)) ? host.name : undefined);
  }

  /** Opens a session as the request's user. The session holds no resources, so it need not be closed. */
  session(vhost: string = this.host.name): Promise<Session> {
    return this.managed.hosts.open(vhost, this.request.principal);
  }

  may(operation: Operation, resource: Resource = { type: 'cluster' }): boolean {
    return this.managed.ctx.authorizer.wouldAllow(this.request.principal, operation, resource);
  }

  /** Whether the user may do a cluster-level operation, or has a tag that allows this use of it. */
  mayAs(operation: Operation, amqp: TaggedResource['amqp']): boolean {
    const resource: TaggedResource = { type: 'cluster', amqp };
    return this.may(operation, resource);
  }

  /** Authorizes a cluster-level operation. `amqp` names a tag that allows it too. @throws ACCESS_REFUSED */
  allow(operation: Operation, about: string, amqp?: TaggedResource['amqp']): void {
    const { principal } = this.request;
    const resource: Resource = { type: 'cluster', about, ...(amqp && { amqp }) };
    if (this.managed.ctx.authorizer.authorize(principal, operation, resource)) return;
    throw new AmqpError('ACCESS_REFUSED', `user '${principal.name}' may not ${about}`);
  }

  /** Writes the audit log entry for a completed cluster-level change. */
  changed(about: string): void {
    this.managed.ctx.authorizer.changed(this.request.principal, 'alter', { type: 'cluster' }, about);
  }

  /** Creates a virtual host unless it exists. @returns whether it was created */
  async addHost(name: string): Promise<boolean> {
    const isNew = await this.topology.addHost(name);
    if (isNew) this.changed(`make the vhost ${name}`);
    return isNew;
  }

  /** Returns the resource if it exists and the user may describe it. @throws NOT_FOUND otherwise */
  visible<T extends { readonly resource: Resource }>(known: T | undefined): T {
    return requireFound(known !== undefined && this.may('describe', known.resource) ? known : undefined);
  }
}

export function requireFound<T>(value: T | undefined): T {
  if (value === undefined) throw new AmqpError('NOT_FOUND', 'Not Found');
  return value;
}

export { badRequest } from './bad-request.ts';

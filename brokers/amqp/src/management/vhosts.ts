import type { HttpResponse } from '@robustmq/core';
import { DEFAULT_HOST } from '../topology/catalog.ts';
import { refuseProtectedQueue } from '../topology/protection.ts';
import { Accounts } from './accounts.ts';
import { badRequest, type Call, createdOrNoContent, type Endpoint, endpoint, NO_CONTENT, ok } from './call.ts';
import { nodeNameOf } from './connection-rows.ts';
import { changeHostMetadata, hostMetadataToJson, parseHostMetadata } from './host-metadata.ts';
import { type Json, parseName, parseObject } from './json.ts';
import { listing } from './listing.ts';
import { Permissions } from './permission-changes.ts';

export const vhostEndpoints: readonly Endpoint[] = [
  endpoint('GET vhosts', 'Virtual hosts', async (call) => {
    const visible = await call.pace.map(call.hosts, async (host) => ((await call.maySee(host)) ? [host] : []));
    return listing(call, visible.flat(), ({ name }) => hostWithState(call, name));
  }),
  endpoint('GET vhosts/{vhost}', 'One virtual host', async (call) => ok(hostWithState(call, await call.visibleHost()))),
  endpoint('PUT vhosts/{vhost}', 'Creates a virtual host, or sets its metadata', async (call) => {
    const name = parseHostName(call.param('vhost'));
    call.allow('alter', `make the vhost ${name}`);
    const report = (field: string): void =>
      call.topology.store.unapplied.report('vhost', { vhost: name, name }, [field]);
    const warn = (reason: string): void => {
      call.managed.ctx.logger.warn({ vhost: name }, reason);
      report('default_queue_type');
    };
    const body = parseObject(call.request.body);
    const metadata = parseHostMetadata(body, warn);
    if (String(body.tracing) === 'true') report('tracing');
    const isNew = await call.addHost(name);
    await changeHostMetadata(call, name, metadata);
    return createdOrNoContent(isNew);
  }),
  endpoint(
    'DELETE vhosts/{vhost}',
    'Deletes a virtual host with its queues, messages and permissions',
    async (call) => {
      call.allow('alter', `delete the vhost ${call.param('vhost')}`);
      await call.topology.catchUp();
      const { name } = call.host;
      if (call.topology.hostMetadata(name).isProtected) return refuseProtected(name);
      if (name === DEFAULT_HOST) throw badRequest('the vhost / cannot be deleted');
      for (const queue of call.host.queues.values()) refuseProtectedQueue(call.managed.ctx.storage, queue, 'deleted');
      if (Accounts.areSupported(call)) await new Permissions(call).clearHost(name);
      await call.topology.deleteHost(name);
      call.changed(`delete the vhost ${name}`);
      return NO_CONTENT;
    },
  ),
  endpoint('POST vhosts/{vhost}/deletion/protection', 'Protects a virtual host from deletion', (call) =>
    setProtection(call, true),
  ),
  endpoint('DELETE vhosts/{vhost}/deletion/protection', 'Lets a virtual host be deleted again', (call) =>
    setProtection(call, false),
  ),
];

/** The status and the text are RabbitMQ's. */
function refuseProtected(name: string): HttpResponse {
  const reason = `Refusing to delete virtual host '${name}' because it is protected from deletion`;
  return { status: 412, body: { error: 'precondition_failed', reason } };
}

async function setProtection(call: Call, isProtected: boolean): Promise<HttpResponse> {
  const change = `${isProtected ? 'protect' : 'unprotect'} the vhost ${call.param('vhost')}`;
  call.allow('alter', change);
  await call.topology.catchUp();
  await call.topology.setHostMetadata(call.host.name, { isProtected });
  call.changed(change);
  return NO_CONTENT;
}

export function parseHostName(value: unknown): string {
  if (value === '') throw badRequest('a vhost needs a name');
  return parseName(value, 'the name of a vhost');
}

export function hostDefinitionToJson({ topology }: Call, name: string): Json {
  const metadata = hostMetadataToJson(topology.hostMetadata(name));
  return { name, ...metadata, metadata };
}

/** Every live node with an AMQP broker serves every virtual host. */
function hostWithState(call: Call, name: string): Json {
  const states = call.managed.reports.nodes().map((id) => [nodeNameOf(id), 'running']);
  return {
    protected_from_deletion: false,
    ...hostDefinitionToJson(call, name),
    cluster_state: Object.fromEntries(states),
  };
}

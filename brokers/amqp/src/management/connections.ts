/** Connections, channels and consumers of the whole cluster. */
import { isUtf8 } from 'node:buffer';
import type { HttpResponse } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import { type Call, type Endpoint, endpoint, NO_CONTENT, ok, requireFound } from './call.ts';
import { type ConnectionFilter, nodeIdIn, nodeNameOf, type RowKind } from './connection-rows.ts';
import type { Json } from './json.ts';
import { listing } from './listing.ts';
import type { Report, ReportRequest } from './node-reports.ts';

const MAX_REASON_LENGTH = 255;

export const connectionEndpoints: readonly Endpoint[] = [
  endpoint('GET connections', 'Connections to all nodes', list('connections')),
  endpoint('GET vhosts/{vhost}/connections', 'Connections to a virtual host', list('connections')),
  endpoint('GET connections/username/{user}', 'Connections of a user', async (call) => {
    const user = call.param('user');
    if ((visibleConnections(call).user ?? user) !== user) call.allow('alter', `list the connections of ${user}`);
    const report = await call.managed.reports.collect({ kind: 'connections', user }, call.pace);
    return withIncompleteNodes(await listRows(call, report.rows), report);
  }),
  endpoint('DELETE connections/username/{user}', 'Closes the connections of a user', async (call) => {
    const user = call.param('user');
    call.allow(
      'alter',
      `close the connections of ${user}`,
      user === call.request.principal.name ? { tag: 'management' } : undefined,
    );
    const report = await call.managed.reports.collect({ kind: 'close', user, reason: reasonOf(call) }, call.pace);
    call.changed(`close the connections of ${user}`);
    completeRows(report);
    return NO_CONTENT;
  }),
  endpoint('GET connections/{name}', 'One connection', async (call) =>
    ok(requireFound((await rowsOfConnection(call, 'connections', call.param('name')))[0])),
  ),
  endpoint('DELETE connections/{name}', 'Closes a connection', async (call) => {
    const [row] = call.may('alter') ? [] : await rowsOfConnection(call, 'connections', call.param('name'));
    const isOwn = row?.user === call.request.principal.name;
    call.allow('alter', `close the connection ${call.param('name')}`, isOwn ? { tag: 'management' } : undefined);
    await rowsOfConnection(call, 'close', call.param('name')).then(([closed]) => requireFound(closed));
    call.changed(`close the connection ${call.param('name')}`);
    return NO_CONTENT;
  }),
  endpoint('GET connections/{name}/channels', 'Channels of a connection', async (call) => {
    requireFound((await rowsOfConnection(call, 'connections', call.param('name')))[0]);
    return listRows(call, await rowsOfConnection(call, 'channels', call.param('name')));
  }),
  endpoint('GET channels', 'Channels on all nodes', list('channels')),
  endpoint('GET vhosts/{vhost}/channels', 'Channels in a virtual host', list('channels')),
  endpoint('GET channels/{name}', 'One channel', async (call) => {
    const channels = await rowsOfConnection(call, 'channels', call.param('name').replace(/ \(\d+\)$/, ''));
    return ok(requireFound(channels.find(({ name }) => name === call.param('name'))));
  }),
  endpoint('GET consumers', 'Consumers on all nodes', list('consumers')),
  endpoint('GET consumers/{vhost}', 'Consumers in a virtual host', list('consumers')),
];

/** Operators and monitoring users see all connections; other users see only their own. */
export function visibleConnections(call: Call): ConnectionFilter {
  return call.mayAs('alter', { tag: 'monitoring' }) ? {} : { user: call.request.principal.name };
}

/** RabbitMQ's lists have no place for a warning, so a header names the nodes whose rows or counts are missing. */
export function withIncompleteNodes(
  response: HttpResponse,
  ...reports: readonly Pick<Report, 'incomplete'>[]
): HttpResponse {
  const incomplete = [...new Set(reports.flatMap((report) => report.incomplete))];
  if (incomplete.length === 0) return response;
  return { ...response, headers: { 'x-incomplete-nodes': incomplete.map(nodeNameOf).join(', ') } };
}

function list(kind: RowKind): Endpoint['handle'] {
  return async (call) => {
    const host = call.request.params.vhost === undefined ? {} : { vhost: await call.visibleHost() };
    const report = await call.managed.reports.collect({ kind, ...host, ...visibleConnections(call) }, call.pace);
    return withIncompleteNodes(await listRows(call, report.rows), report);
  };
}

async function listRows(call: Call, rows: readonly Json[]): Promise<HttpResponse> {
  const named = await call.pace.map(rows, (row) => ({ name: String(row.name ?? row.consumer_tag), row }));
  return listing(call, named, ({ row }) => row);
}

/** Asks only the node that the connection's name refers to. */
async function rowsOfConnection(call: Call, kind: ReportRequest['kind'], name: string): Promise<readonly Json[]> {
  const { reports } = call.managed;
  const nodes = reports.nodes().filter((id) => id === nodeIdIn(name));
  const request = { kind, name, reason: reasonOf(call), ...visibleConnections(call) };
  return completeRows(await reports.collect(request, call.pace, nodes));
}

/** Node.js decodes headers as Latin-1, but most tools send UTF-8. */
function reasonOf({ request }: Call): string {
  const bytes = Buffer.from(request.headers?.['x-reason'] ?? '', 'latin1');
  return bytes.toString(isUtf8(bytes) ? 'utf8' : 'latin1').slice(0, MAX_REASON_LENGTH);
}

/** @throws INTERNAL_ERROR if a node did not answer */
function completeRows({ rows, incomplete }: Report): readonly Json[] {
  if (incomplete.length > 0) throw new AmqpError('INTERNAL_ERROR', `node ${incomplete[0]} did not answer`);
  return rows;
}

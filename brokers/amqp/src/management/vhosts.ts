import { DEFAULT_HOST } from '../topology/catalog.ts';
import { Accounts } from './accounts.ts';
import { badRequest, type Call, createdOrNoContent, type Endpoint, endpoint, NO_CONTENT, ok } from './call.ts';
import { type Json, parseName, parseObject, parseTags } from './json.ts';
import { listing } from './listing.ts';

const MAX_DESCRIPTION_LENGTH = 2000;

export const vhostEndpoints: readonly Endpoint[] = [
  endpoint('GET vhosts', 'Virtual hosts', async (call) => {
    const visible = await call.pace.map(call.hosts, async (host) => ((await call.maySee(host)) ? [host] : []));
    return listing(call, visible.flat(), ({ name }) => hostToJson(call, name));
  }),
  endpoint('GET vhosts/{vhost}', 'One virtual host', async (call) => ok(hostToJson(call, await call.visibleHost()))),
  endpoint('PUT vhosts/{vhost}', 'Creates a virtual host, or sets its description and tags', async (call) => {
    const name = parseHostName(call.param('vhost'));
    call.allow('alter', `make the vhost ${name}`);
    const metadata = parseHostMetadata(parseObject(call.request.body));
    const isNew = await call.addHost(name);
    if (metadata !== undefined && JSON.stringify({ name, ...metadata }) !== JSON.stringify(hostToJson(call, name))) {
      await call.topology.setHostMetadata(name, metadata);
      call.changed(`describe the vhost ${name} ${JSON.stringify(metadata)}`);
    }
    return createdOrNoContent(isNew);
  }),
  endpoint(
    'DELETE vhosts/{vhost}',
    'Deletes a virtual host with its queues, messages and permissions',
    async (call) => {
      call.allow('alter', `delete the vhost ${call.param('vhost')}`);
      const { name } = call.host;
      if (name === DEFAULT_HOST) throw badRequest('the vhost / cannot be deleted');
      if (Accounts.areSupported(call)) await new Accounts(call).clearHost(name);
      await call.topology.deleteHost(name);
      call.changed(`delete the vhost ${name}`);
      return NO_CONTENT;
    },
  ),
  // Terraform's provider reads the limits with each virtual host
  endpoint(
    'GET vhost-limits/{vhost}',
    'An empty list, since virtual hosts have no limits of their own',
    async (call) => {
      await call.visibleHost();
      return ok([]);
    },
  ),
];

export function parseHostName(value: unknown): string {
  if (value === '') throw badRequest('a vhost needs a name');
  return parseName(value, 'the name of a vhost');
}

function parseHostMetadata({ description, tags }: Json): { description: string; tags: string[] } | undefined {
  if (description === undefined && tags === undefined) return undefined;
  const text = description ?? '';
  if (typeof text !== 'string' || text.length > MAX_DESCRIPTION_LENGTH)
    throw badRequest(`description must be a string of up to ${MAX_DESCRIPTION_LENGTH} characters`);
  return { description: text, tags: parseTags(tags ?? []) };
}

function hostToJson({ topology }: Call, name: string): Json {
  const { description = '', tags = [] } = topology.hostMetadata(name);
  return { name, description, tags };
}

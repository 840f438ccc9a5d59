import type { KnownExchange } from '../topology/catalog.ts';
import { type Call, createdOrNoContent, type Endpoint, endpoint, NO_CONTENT, ok } from './call.ts';
import { type Json, parseExchange, parseObject, tableToJson } from './json.ts';
import { listing, visibleIn } from './listing.ts';
import { appliedPoliciesToJson } from './policies.ts';

const list: Endpoint['handle'] = async (call) => listing(call, await visibleExchanges(call), exchangeWithPolicy);

export const exchangeEndpoints: readonly Endpoint[] = [
  endpoint('GET exchanges', 'Exchanges', list),
  endpoint('GET exchanges/{vhost}', 'Exchanges of a virtual host', list),
  endpoint('GET exchanges/{vhost}/{name}', 'One exchange', async (call) => ok(exchangeWithPolicy(exchangeOf(call)))),
  endpoint('PUT exchanges/{vhost}/{name}', 'Declares an exchange', async (call) => {
    const declared = parseExchange(exchangeNameOf(call), parseObject(call.request.body));
    const isNew = !call.host.exchanges.has(declared.name);
    await (await call.session()).declareExchange(declared);
    return createdOrNoContent(isNew);
  }),
  endpoint('DELETE exchanges/{vhost}/{name}', 'Deletes an exchange; takes if-unused', async (call) => {
    const ifUnused = call.request.query['if-unused'] === 'true';
    await (await call.session()).deleteExchange(exchangeOf(call).name, { ifUnused });
    return NO_CONTENT;
  }),
];

/** The default exchange is called `amq.default` in paths, because a path segment cannot be empty. */
export function exchangeNameOf(call: Call, param = 'name'): string {
  return call.param(param) === 'amq.default' ? '' : call.param(param);
}

export function exchangeOf(call: Call, param = 'name'): KnownExchange {
  return call.visible(call.host.exchanges.get(exchangeNameOf(call, param)));
}

export function visibleExchanges(call: Call): Promise<KnownExchange[]> {
  return visibleIn(call, ({ exchanges }) => exchanges);
}

export function exchangeToJson({
  name,
  vhost,
  type,
  durable,
  autoDelete,
  internal,
  arguments: table,
}: KnownExchange): Json {
  return { name, vhost, type, durable, auto_delete: autoDelete, internal, arguments: tableToJson(table) };
}

function exchangeWithPolicy(known: KnownExchange): Json {
  return { ...exchangeToJson(known), ...appliedPoliciesToJson(known) };
}

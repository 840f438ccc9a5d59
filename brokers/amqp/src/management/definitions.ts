import { isPredeclared } from '../topology/catalog.ts';
import { RABBITMQ_VERSION } from '../version.ts';
import { bindingToJson, visibleBindings } from './bindings.ts';
import { type Endpoint, endpoint, ok } from './call.ts';
import { exchangeToJson, visibleExchanges } from './exchanges.ts';
import { Import } from './import.ts';
import { parseObject } from './json.ts';
import { exportPolicies } from './policies.ts';
import { queueDeclarationToJson, visibleQueues } from './queues.ts';

const exportAll: Endpoint['handle'] = async (call) => {
  call.allow('describe-configs', 'export definitions');
  const queues = (await visibleQueues(call)).filter(({ identity }) => !identity.exclusive);
  const exchanges = (await visibleExchanges(call)).filter(({ name }) => !isPredeclared(name));
  const { catalog } = call.topology;
  const bindings = [...queues, ...(await visibleExchanges(call))].flatMap(({ id }) => [...catalog.bindingsTo(id)]);
  return ok({
    product_name: 'RobustMQ',
    rabbit_version: RABBITMQ_VERSION,
    rabbitmq_version: RABBITMQ_VERSION,
    vhosts: call.hosts.map(({ name }) => ({ name })),
    ...exportPolicies(call.hosts, [...queues, ...exchanges]),
    queues: await call.pace.map(queues, queueDeclarationToJson),
    exchanges: await call.pace.map(exchanges, exchangeToJson),
    bindings: await call.pace.map(await visibleBindings(call, bindings), bindingToJson),
  });
};

const importAll: Endpoint['handle'] = async (call) => {
  call.allow('alter', 'import definitions');
  return ok(await new Import(call, parseObject(call.request.body)).run());
};

export const definitionEndpoints: readonly Endpoint[] = [
  endpoint('GET definitions', 'Virtual hosts, exchanges, queues and bindings as one document', exportAll),
  endpoint('GET definitions/{vhost}', 'The definitions of one virtual host', exportAll),
  endpoint('POST definitions', 'Imports definitions; the response lists what was skipped', importAll),
  endpoint('POST definitions/{vhost}', 'Imports definitions into one virtual host', importAll),
];

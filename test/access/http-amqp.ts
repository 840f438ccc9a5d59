/** RabbitMQ's management HTTP API. */
import { amqp091 } from './amqp-091.ts';
import * as objects from './amqp-objects.ts';
import { route } from './http-client.ts';

const { BIND_EXCHANGE, BIND_QUEUE, exchangeOf, IN_HOST } = objects;
const [QUEUE, EXCHANGE, ALTER] = [['describe topic t-queue'], ['describe topic e-*'], ['alter cluster']];
const BOTH = [...QUEUE, ...EXCHANGE];
const NOT_FOUND = 404;

/** A resource that the user may not describe is reported as not found. */
function managed(way, needs, { names = [], ...options } = {}) {
  const params = (a) => ['/', ...[typeof names === 'function' ? names(a) : names].flat()];
  return route(way.replace(' ', ' /api/'), needs, { given: IN_HOST, refusals: [NOT_FOUND], params, ...options });
}

async function ownConnection(a) {
  await a.site.connect(amqp091, undefined, { name: a.id });
  const all = JSON.parse(await a.site.api('GET', '/api/connections'));
  a.connection = all.find(({ client_properties }) => client_properties.connection_name === a.id).name;
}

const [TO_QUEUE, TO_EXCHANGE] = ['q', 'e'].map((kind) => `bindings/{vhost}/e/{source}/${kind}/{destination}`);
const hasHost = (a) => a.exists(`/api/vhosts/${a.id}`);
const definitions = (a) => ({ exchanges: [{ name: exchangeOf(a), vhost: '/', type: 'direct', durable: true }] });
const key = (a) => ({ routing_key: a.id });

export const managementRows = [
  managed('GET overview', QUEUE, { shows: /"queues":[1-9]/ }),
  managed('GET vhosts', QUEUE, { shows: '"/"' }),
  ...['vhosts', 'aliveness-test'].map((path) => managed(`GET ${path}/{vhost}`, QUEUE)),
  managed('PUT vhosts/{vhost}', ALTER, { params: (a) => a.id, effect: hasHost, audit: ' i' }),
  managed('DELETE vhosts/{vhost}', ALTER, {
    params: (a) => a.id,
    audit: ' i',
    prepare: (a) => a.site.api('PUT', `/api/vhosts/${a.id}`),
    effect: async (a) => !(await hasHost(a)),
  }),
  managed('GET connections', ALTER, { prepare: ownConnection, shows: (a) => a.id }),
  managed('GET connections/{name}', ALTER, { prepare: ownConnection, params: (a) => a.connection }),
  managed('DELETE connections/{name}', ALTER, {
    prepare: ownConnection,
    params: (a) => a.connection,
    audit: '127.0.0.1',
  }),
  ...['', '/{vhost}'].flatMap((host) => [
    managed(`GET queues${host}`, QUEUE, { shows: 't-queue' }),
    managed(`GET exchanges${host}`, EXCHANGE, { shows: 'e-shared' }),
    managed(`GET bindings${host}`, BOTH, { shows: '"routing_key":"key"' }),
    managed(`GET definitions${host}`, ['describe-configs cluster', ...QUEUE], { shows: 't-queue' }),
    managed(`POST definitions${host}`, ALTER, {
      ...objects.DECLARE_EXCHANGE,
      given: ['create topic e-*'],
      body: definitions,
    }),
  ]),
  managed('GET queues/{vhost}/{name}', QUEUE, { names: 't-queue' }),
  managed('GET queues/{vhost}/{name}/bindings', BOTH, { names: 't-queue', shows: 'e-shared' }),
  managed('PUT queues/{vhost}/{name}', ['create topic'], {
    ...objects.DECLARE_QUEUE,
    names: (a) => a.newTopic,
    body: { durable: true },
  }),
  managed('DELETE queues/{vhost}/{name}', ['delete topic'], {
    ...objects.DELETE_QUEUE,
    given: ['describe topic'],
    names: (a) => a.topic,
  }),
  managed('DELETE queues/{vhost}/{name}/contents', ['read topic'], { names: 't-empty' }),
  managed('POST queues/{vhost}/{name}/get', ['read topic'], {
    names: 't-empty',
    body: { ackmode: 'ack_requeue_true' },
  }),
  managed('GET exchanges/{vhost}/{name}', EXCHANGE, { names: 'e-shared' }),
  managed('GET exchanges/{vhost}/{name}/bindings/source', BOTH, { names: 'e-shared', shows: 't-queue' }),
  managed('GET exchanges/{vhost}/{name}/bindings/destination', EXCHANGE, { names: 'e-next', shows: 'e-shared' }),
  managed('PUT exchanges/{vhost}/{name}', ['create topic e-*'], {
    ...objects.DECLARE_EXCHANGE,
    names: exchangeOf,
    body: { type: 'direct' },
  }),
  managed('DELETE exchanges/{vhost}/{name}', ['delete topic e-*'], {
    ...objects.DELETE_EXCHANGE,
    given: EXCHANGE,
    names: exchangeOf,
  }),
  managed('POST exchanges/{vhost}/{name}/publish', ['write topic', 'write topic e-*'], {
    names: 'e-shared',
    body: (a) => ({ routing_key: 'key', payload: a.id }),
    effect: objects.isEnqueued,
  }),
  ...['', '/{key}'].flatMap((one) => [
    managed(`GET ${TO_QUEUE}${one}`, BOTH, { names: ['e-shared', 't-queue', 'key'] }),
    managed(`GET ${TO_EXCHANGE}${one}`, EXCHANGE, { names: ['e-shared', 'e-next', 'next'] }),
  ]),
  managed(`POST ${TO_QUEUE}`, BIND_QUEUE, { ...objects.QUEUE_BINDING, names: ['e-shared', 't-queue'], body: key }),
  managed(`DELETE ${TO_QUEUE}/{key}`, BIND_QUEUE, {
    ...objects.QUEUE_UNBINDING,
    given: BOTH,
    names: (a) => ['e-shared', 't-queue', a.id],
  }),
  managed(`POST ${TO_EXCHANGE}`, BIND_EXCHANGE, {
    ...objects.EXCHANGE_BINDING,
    names: (a) => ['e-shared', exchangeOf(a)],
    body: key,
  }),
  managed(`DELETE ${TO_EXCHANGE}/{key}`, BIND_EXCHANGE, {
    ...objects.EXCHANGE_UNBINDING,
    given: EXCHANGE,
    names: (a) => ['e-shared', exchangeOf(a), a.id],
  }),
];

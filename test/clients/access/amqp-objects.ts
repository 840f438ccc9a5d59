/**
 * Queues and exchanges for the AMQP operations in the access test table (see `row.ts`). Access rules treat them as
 * topics: queues are named `t-*`, and exchanges `e-*`.
 */

/** Lets the user open the virtual host, so that it is the operation itself that is refused. */
export const VHOST_ACCESS = ['describe topic unused'];
export const BIND_QUEUE = ['write topic', 'read topic e-*'];
export const BIND_EXCHANGE = ['write topic e-i*', 'read topic e-shared'];

const put = (site, kind, name, body) => site.api('PUT', `/api/${kind}/%2F/${name}`, { durable: true, ...body });
export const bind = (site, source, kind, destination, key) =>
  site.api('POST', `/api/bindings/%2F/e/${source}/${kind}/${destination}`, { routing_key: key });

export const exchangeOf = (a) => `e-${a.id}`;
export const createExchange = (a, body) => put(a.site, 'exchanges', exchangeOf(a), { type: 'direct', ...body });
export function createQueue(a) {
  a.topic = `t-${a.id}`;
  return put(a.site, 'queues', a.topic);
}
export const enqueue = (a, queue = a.topic) =>
  a.site.api('POST', '/api/exchanges/%2F/amq.default/publish', { routing_key: queue, payload: a.id });

export const hasQueue = (a, name) => a.exists(`/api/queues/%2F/${name}`);
export const hasExchange = (a) => a.exists(`/api/exchanges/%2F/${exchangeOf(a)}`);
export const isBound = (a) => a.shows('/api/exchanges/%2F/e-shared/bindings/source', a.id);
export const isEnqueued = (a) => a.hasRecordIn('t-queue');

/** Row fragments shared by AMQP and HTTP. Bindings use the attempt's id as their key. */
export const DECLARE_QUEUE = { effect: (a) => hasQueue(a, a.newTopic), audit: 't-new-' };
export const DELETE_QUEUE = { prepare: createQueue, effect: async (a) => !(await hasQueue(a, a.topic)), audit: 't-i' };
export const DECLARE_EXCHANGE = { effect: hasExchange, audit: 'e-i' };
export const DELETE_EXCHANGE = {
  prepare: (a) => createExchange(a),
  effect: async (a) => !(await hasExchange(a)),
  audit: 'e-i',
};
const isUnbound = async (a) => !(await isBound(a));
export const QUEUE_BINDING = { effect: isBound, audit: "bound to exchange 'e-shared'" };
export const QUEUE_UNBINDING = {
  prepare: (a) => bind(a.site, 'e-shared', 'q', 't-queue', a.id),
  effect: isUnbound,
  audit: "unbound from exchange 'e-shared'",
};
export const EXCHANGE_BINDING = {
  prepare: (a) => createExchange(a),
  effect: isBound,
  audit: "bound to exchange 'e-shared'",
};
export const EXCHANGE_UNBINDING = {
  prepare: (a) => createExchange(a).then(() => bind(a.site, 'e-shared', 'e', exchangeOf(a), a.id)),
  effect: isUnbound,
  audit: "unbound from exchange 'e-shared'",
};

export async function prepareAmqp(site) {
  for (const name of ['t-queue', 't-empty']) await put(site, 'queues', name);
  for (const name of ['e-shared', 'e-next']) await put(site, 'exchanges', name, { type: 'direct' });
  await bind(site, 'e-shared', 'q', 't-queue', 'key');
  await bind(site, 'e-shared', 'e', 'e-next', 'next');
}

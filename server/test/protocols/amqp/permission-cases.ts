/**
 * What RabbitMQ's permissions and tags allow. permissions.long.test.ts runs these cases on a node, and
 * test/clients/amqp-management on RabbitMQ.
 */
import amqp from 'amqplib';
import rhea from 'rhea';
import { PASSWORD, send } from './clients.ts';

const DURABLE = { durable: true };
const DEFAULT = '^amq\\.default$';
const ALL = { configure: '.*', write: '.*', read: '.*' };
const POLICY = { pattern: '^none$', definition: { 'max-length': 9, 'dead-letter-exchange': 'events' } };
const toJobs = { deadLetterExchange: '', deadLetterRoutingKey: 'jobs' };

/** Each operation is allowed with exactly these patterns, and refused without any one of them. */
const OPERATIONS = {
  'exchange.declare': [{ configure: 'ew-[0-9]$' }, (c) => c.assertExchange('new-1', 'direct')],
  'exchange.declare, existing': [{ configure: 'vent' }, (c) => c.assertExchange('events', 'topic')],
  'exchange.declare, alternate': [
    { configure: 'new-2', read: 'new-2', write: 'events' },
    (c) => c.assertExchange('new-2', 'direct', { alternateExchange: 'events' }),
  ],
  'exchange.bind': [{ write: 'new-1', read: 'events' }, (c) => c.bindExchange('new-1', 'events', 'k')],
  'exchange.unbind': [{ write: 'new-1', read: 'events' }, (c) => c.unbindExchange('new-1', 'events', 'k')],
  'exchange.delete': [{ configure: 'new-1' }, (c) => c.deleteExchange('new-1')],
  'queue.declare': [{ configure: '^(?!amq\\.).*' }, (c) => c.assertQueue('a b:c')],
  'queue.declare, existing': [{ configure: 'jobs' }, (c) => c.assertQueue('jobs')],
  'queue.declare, unnamed': [{ configure: '^amq\\.gen' }, (c) => c.assertQueue('', { exclusive: true })],
  'queue.declare, dead letters': [
    { configure: 'wait', read: 'wait', write: DEFAULT },
    (c) => c.assertQueue('wait', toJobs),
  ],
  'queue.bind': [{ write: 'jobs', read: 'events' }, (c) => c.bindQueue('jobs', 'events', 'k')],
  'queue.unbind': [{ write: 'jobs', read: 'events' }, (c) => c.unbindQueue('jobs', 'events', 'k')],
  'queue.purge': [{ read: 'jobs' }, (c) => c.purgeQueue('jobs')],
  'queue.delete': [{ configure: 'b:c$' }, (c) => c.deleteQueue('a b:c')],
  'basic.get': [{ read: '(?i)JOBS' }, (c) => c.get('jobs')],
  'basic.consume': [{ read: 'jobs' }, (c) => c.consume('jobs', () => {})],
  'basic.publish': [{ write: '^events$' }, (c) => send(c, 'events', 'k', 'x')],
  'basic.publish, default': [{ write: DEFAULT }, (c) => send(c, '', 'jobs', 'x')],
  'basic.publish, unroutable': [{ write: DEFAULT }, (c) => send(c, '', 'none', 'x')],
  '1.0 to an exchange': [{ write: 'events' }, (_, { link }) => link('sender', '/exchanges/events/k')],
  '1.0 to a queue': [{ write: DEFAULT }, (_, { link }) => link('sender', '/queues/jobs')],
  '1.0 from a queue': [{ read: 'jobs' }, (_, { link }) => link('receiver', '/queues/jobs')],
  'HTTP declare': [{ configure: 'web' }, (_, { http }) => http('PUT queues/rights/web', DURABLE)],
  'HTTP purge': [{ read: 'web' }, (_, { http }) => http('DELETE queues/rights/web/contents')],
  'HTTP delete': [{ configure: 'web' }, (_, { http }) => http('DELETE queues/rights/web')],
};

/** With the topic permission `^{username}\.` to write and `^{vhost}\.` to read. */
const ROUTING_KEYS = {
  'own key': [true, (c) => send(c, 'events', 'app.1', 'x')],
  'other key': [false, (c) => send(c, 'events', 'rights.1', 'x')],
  'other exchange': [true, (c) => send(c, 'amq.topic', 'any', 'x')],
  'not a topic exchange': [true, (c) => send(c, 'amq.direct', 'any', 'x')],
  bind: [true, (c) => c.bindQueue('jobs', 'events', 'rights.#')],
  'bind to all': [false, (c) => c.bindQueue('jobs', 'events', '#')],
  unbind: [false, (c) => c.unbindQueue('jobs', 'events', '#')],
  '1.0': [false, (_, { link }) => link('sender', '/exchanges/events/k')],
};

const VIEWERS = ['management', 'policymaker', 'monitoring', 'administrator'];
const TAGS = [...VIEWERS, 'impersonator', 'custom'];
/** For a user with empty patterns in `rights`: the tags that allow a request, and what its answer must contain. */
const REQUESTS = [
  ['GET queues/rights/jobs', VIEWERS],
  ['GET exchanges', VIEWERS, '"events"'],
  ['GET vhosts', VIEWERS, '"rights"'],
  ['GET vhosts', ['monitoring', 'administrator'], '"other"'],
  ['GET queues', ['administrator'], '"elsewhere"'],
  ['GET nodes', ['monitoring', 'administrator']],
  ['PUT policies/rights/p', ['policymaker', 'administrator'], '', POLICY],
  ['GET policies/rights/kept', ['policymaker', 'administrator']],
  ['GET policies', VIEWERS, '"kept"'],
  ['GET policies', ['administrator'], '"hidden"'],
  ['DELETE policies/rights/p', ['policymaker', 'administrator']],
  ['PUT policies/other/p', ['administrator'], '', POLICY],
  ['PUT operator-policies/rights/p', ['administrator'], '', { pattern: '^none$', definition: { 'max-length': 1 } }],
  ['PUT queues/rights/refused', [], '', DURABLE],
  ['GET users', ['administrator']],
  ['GET permissions', ['administrator']],
];

/** @returns the cases that the broker decides otherwise */
export async function wrongDecisions({ port, url }) {
  const as = (login) => async (request, body) => {
    const [method, path] = request.split(' ');
    const headers = { 'content-type': 'application/json', authorization: `Basic ${btoa(login)}` };
    const response = await fetch(`${url}/api/${path}`, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${response.status} ${text}`);
    return text;
  };
  const [admin, http] = [as('guest:guest'), as(`app:${PASSWORD}`)];
  const permit = (patterns) => admin('PUT permissions/rights/app', { configure: '', write: '', read: '', ...patterns });
  const setTags = (tags) => admin('PUT users/app', { tags, password: PASSWORD });
  const wrong = [];
  const check = async (name, isAllowed, work) => {
    const outcome = await work.then(
      () => 'allowed',
      ({ message }) => message,
    );
    const isRefused = /refused|unauthorized|user_id|^40[14] |^hidden/i.test(outcome);
    if (isAllowed ? outcome !== 'allowed' : !isRefused) wrong.push(`${name}: ${outcome}`);
  };
  const attempt = (use) => onChannel(port, (channel) => use(channel, { http, link: (...to) => useLink(port, ...to) }));

  for (const vhost of ['rights', 'other']) await admin(`PUT vhosts/${vhost}`, {});
  for (const queue of ['rights/jobs', 'other/elsewhere']) await admin(`PUT queues/${queue}`, DURABLE);
  for (const policy of ['rights/kept', 'other/hidden']) await admin(`PUT policies/${policy}`, POLICY);
  await admin('PUT exchanges/rights/events', { type: 'topic', ...DURABLE });
  await admin('POST bindings/rights/e/events/q/jobs', { routing_key: '#' });
  await setTags('management');
  for (const [name, [patterns, use]] of Object.entries(OPERATIONS)) {
    for (const right of Object.keys(patterns)) {
      await permit({ ...ALL, [right]: '^other$' });
      await check(`${name} without ${right}`, false, attempt(use));
    }
    await permit(patterns);
    await check(name, true, attempt(use));
  }
  await permit(ALL);
  for (const exchange of ['events', 'amq.direct'])
    await admin('PUT topic-permissions/rights/app', { exchange, write: '^{username}\\.', read: '^{vhost}\\.' });
  for (const [name, [isAllowed, use]] of Object.entries(ROUTING_KEYS)) await check(name, isAllowed, attempt(use));
  for (const tag of TAGS) {
    await setTags(tag);
    await permit(ALL);
    const impersonate = (channel) => send(channel, '', 'jobs', 'x', { userId: 'another' });
    await check(`${tag} impersonates`, tag === 'impersonator', attempt(impersonate));
    await permit({});
    for (const [request, tags, text = '', body] of REQUESTS) {
      const shown = http(request, body).then((answer) => answer.includes(text) || Promise.reject(new Error('hidden')));
      await check(`${tag} ${request} ${text}`, tags.includes(tag), shown);
    }
  }
  return wrong;
}

async function onChannel(port, use) {
  const connection = await amqp.connect(`amqp://app:${PASSWORD}@127.0.0.1:${port}/rights`, { noDelay: true });
  const errors = [];
  try {
    await use((await connection.createConfirmChannel()).on('error', (error) => errors.push(error)));
  } catch (error) {
    throw errors[0] ?? error;
  } finally {
    await connection.close();
  }
}

/** Sends or receives one message over AMQP 1.0. */
function useLink(port, role, address) {
  const { promise, resolve, reject } = Promise.withResolvers();
  const container = rhea.create_container();
  const fail = ({ condition }) => reject(new Error(condition));
  container.on('error', fail).on('rejected', ({ delivery }) => fail(delivery.remote_state.error));
  container
    .on('accepted', resolve)
    .on('message', resolve)
    .on('disconnected', () => fail({ condition: 'disconnected' }));
  container.once('sendable', ({ sender }) => sender.send({ body: 'x' }));
  const login = { username: 'app', password: PASSWORD, hostname: 'vhost:rights' };
  const connection = container.connect({ host: '127.0.0.1', port, reconnect: false, ...login });
  connection[`open_${role}`](address);
  return promise.finally(() => connection.socket.destroy());
}

/** Repeats AMQP's rows with RabbitMQ's permissions and tags in place of access rules. */

/** A permission with empty patterns, which opens the virtual host. */
const OPEN = 'open amqp';
const [CONFIGURE, READ, DEFAULT] = ['configure amqp ^[te]-', 'read amqp ^t-', 'write amqp ^amq\\.default$'];
const [TO_EXCHANGE, FROM_EXCHANGE] = ['write amqp ^e-', 'read amqp shared$'];

const NEEDS = {
  'exchange.declare': [CONFIGURE],
  'exchange.delete': [CONFIGURE],
  'exchange.bind': [TO_EXCHANGE, FROM_EXCHANGE],
  'queue.declare': [CONFIGURE],
  'queue.bind': ['write amqp ^t-', FROM_EXCHANGE],
  'queue.purge': [READ],
  'basic.get': [READ],
  'basic.consume': [READ],
  'basic.publish': [DEFAULT],
  'basic.publish, through an exchange': [TO_EXCHANGE],
  'basic.publish, delayed': [TO_EXCHANGE],
  'a sender to a queue': [DEFAULT],
  'a sender to an exchange': [TO_EXCHANGE],
  'a receiver': [READ],
  'POST /api/exchanges/{vhost}/{name}/publish': [TO_EXCHANGE],
  'POST /api/queues/{vhost}/{name}/get': [READ],
  'GET /api/queues': ['management tag'],
  'GET /api/nodes': ['monitoring tag'],
  'PUT /api/policies/{vhost}/{name}': ['policymaker tag'],
};

export const REPEATED_WAYS = Object.keys(NEEDS);

/** The row, followed by its counterpart if it has one. */
export function withPermissionRow(row) {
  const needs = NEEDS[row.way];
  return needs === undefined ? [row] : [row, { ...row, way: `${row.way}, as in RabbitMQ`, needs, given: [OPEN] }];
}

/** Like `Site.rule`, and also takes `RIGHT amqp PATTERN` and `NAME tag`. */
export function changeAccess(site, method, login, permission, node) {
  const [what, kind, pattern] = permission.split(' ');
  const { user, password } = login;
  const isGranted = method === 'POST';
  if (kind === 'tag') return site.api('PUT', `/api/users/${user}`, { tags: isGranted ? what : '', password }, node);
  if (kind !== 'amqp') return site.rule(method, user, permission, node);
  login.patterns = { configure: '', write: '', read: '', ...login.patterns, [what]: isGranted ? pattern : '' };
  return site.api('PUT', `/api/permissions/%2F/${user}`, login.patterns, node);
}

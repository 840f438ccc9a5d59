import { checkRule, RuleBook } from '@robustmq/broker-common/internal/access';
import { expect, test } from 'vitest';

const rule = (more) => ({
  effect: 'deny',
  user: 'ann',
  host: '*',
  operation: 'read',
  resource: 'topic',
  name: 'orders',
  ...more,
});

test.each([
  ['10.0.0.0/8', '10.255.0.1', true],
  ['10.0.0.0/8', '11.0.0.1', false],
  ['10.1.2.3/8', '10.9.9.9', true],
  ['10.0.0.1/32', '10.0.0.2', false],
  ['10.0.0.0/8', '::ffff:10.0.0.1', true],
  ['::ffff:10.0.0.0/104', '10.0.0.1', true],
  ['0.0.0.0/0', '192.0.2.1', true],
  ['0.0.0.0/0', '::1', false],
  ['::/0', '192.0.2.1', false],
  ['2001:DB8::/32', '2001:db8:1::5', true],
  ['2001:db8::/32', '2001:db9::5', false],
  ['fe80::/10', 'fe80::1%eth0', true],
  ['10.0.0.0/8', undefined, false],
  ['0:0:0:0:0:0:0:1', '::1', true],
])('a rule for %s applies to %s: %s', (pattern, host, applies) => {
  checkRule(rule({ host: pattern }));
  const book = new RuleBook([rule({ host: pattern })]);
  const isDenied = () => !book.decide({ name: 'ann', host }, 'read', 'read', { type: 'topic', name: 'orders' }).allowed;
  // the second answer is cached
  expect([isDenied(), isDenied()]).toEqual([applies, applies]);
});

test.each([
  ...['localhost', '10.0.0.*', '10.0.0.1:80', '10.0.0.0/33', '::/129', '10.0.0.0/255.0.0.0', '10/8', '[::1]'].map(
    (host) => ({ host }),
  ),
  { name: 'orders-*-eu' },
  { name: 'a,b' },
  { effect: 'allow', name: 'sensors/#' },
  { operation: 'connect' },
  ...[
    'viewer ',
    ' viewer',
    'viewer\n',
    'vie\u200Bwer',
    'viewer\u00A0',
    'app-*',
    'User:app',
    'CN=app',
    'ann,bob',
    '',
  ].map((user) => ({ user })),
  { host: '0.0.0.0' },
  { resource: 'group', name: 'app-*-eu' },
  { resource: 'transactional-id', name: 'billing ' },
  { resource: 'group', name: 'app', operation: 'write' },
  { resource: 'group', name: '%u-*' },
  { resource: 'mqtt-topic', name: 'secret/a ' },
  { resource: 'mqtt-topic', name: '$share/g/secret' },
])('a rule with %j can never match: it is refused, and a stored one still loads', (more) => {
  expect(() => checkRule(rule(more))).toThrow(expect.objectContaining({ code: 'RULE_INVALID' }));
  expect(() => new RuleBook([rule(more)])).not.toThrow();
});

test('a deny rule for a topic may be an MQTT filter', () => {
  expect(() => checkRule(rule({ name: 'sensors/#' }))).not.toThrow();
});

test('the topics of an MQTT name are looked up once for each decision, whatever the number of rules', () => {
  const book = new RuleBook(['a', 'b', 'c'].map((name) => rule({ name })));
  const answers = [['d'], ['c']];
  const resource = { type: 'mqtt-topic', name: 'x/y', topics: () => answers.shift() } as const;
  const decide = () => book.decide({ name: 'ann', tenant: 'default' }, 'read', 'read', resource).allowed;
  expect([decide(), decide()]).toEqual([true, false]);
});

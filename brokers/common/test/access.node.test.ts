import { createHash, createHmac, pbkdf2Sync } from 'node:crypto';
import { Access, RuleBook, ScramExchange } from '@robustmq/broker-common/internal/access';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { ALL_INTERNAL_TOPICS } from '@robustmq/core/internal/broker';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { FailedLogins } from '../src/access/failed-logins.ts';
import { scramKeys } from '../src/access/scram.ts';

const everything = { effect: 'allow', user: 'alice', host: '*', operation: 'all', resource: 'topic', name: '*' };
const rule = (fields) => ({ ...everything, ...fields });

async function openAccess(settings = {}, meta = new MemoryMeta(), clock = systemClock, externals = []) {
  const access = new Access(
    {
      settings: { anonymous: 'admin', external: 'write', rules: [], ...settings },
      clock,
      random: systemRandom,
      logger: silentLogger,
    },
    externals,
  );
  await access.open(meta);
  onTestFinished(() => access.close());
  return access;
}

const login = (user, password, more) => ({ protocol: 'mqtt', host: '127.0.0.1', user, password, ...more });

describe('users', () => {
  test.each([
    [`\${ADMIN_PASSWORD}`, undefined],
    [`\${BILLING_APP_PASSWORD}`, undefined],
    ['pencil', 'billing-app'],
  ])('who prove the stored password %s by SCRAM log in as %s', async (password, name) => {
    const access = await openAccess();
    await access.setScramKeys('billing-app', 'SCRAM-SHA-512', await scramKeys('SCRAM-SHA-512', password));
    expect((await access.proved(login('billing-app'), true))?.name).toBe(name);
  });

  test('are not required until one exists or the settings require them', async () => {
    const open = await openAccess();
    expect(await open.login(login('out-of-habit', 'x'))).toMatchObject({ name: 'anonymous' });
    const strict = await openAccess({ anonymous: 'refused' });
    expect(await strict.login(login())).toBeUndefined();
    expect(await strict.login(login('out-of-habit', 'x'))).toBeUndefined();
  });

  test('with a certificate for the name anonymous do not get the anonymous role', async () => {
    const access = await openAccess({ external: 'read' });
    expect(access.roleOf(await access.login(login(undefined, undefined, { certificate: 'anonymous' })))).toBe('read');
    expect(access.roleOf(await access.login(login()))).toBe('admin');
  });

  test('log in with their password on every node until they are deleted', async () => {
    const meta = new MemoryMeta();
    const [one, other] = [await openAccess({}, meta), await openAccess({}, meta)];
    await one.setUser('alice', { password: 'first', role: 'read' });
    const alice = await one.login(login('alice', 'first'));
    expect(one.authorize(alice, 'read', { type: 'topic', name: 'x' })).toBe(true);
    expect(one.authorize(alice, 'write', { type: 'topic', name: 'x' })).toBe(false);
    await new Promise((resolve) => setImmediate(resolve));
    expect(await other.login(login('alice', 'first'))).toMatchObject({ name: 'alice' });
    expect(await other.login(login('alice', 'wrong'))).toBeUndefined();
    expect(await other.login(login('nobody', 'first'))).toBeUndefined();
    await one.setUser('alice', { password: 'second' });
    expect(await one.login(login('alice', 'first'))).toBeUndefined();
    expect(await one.login(login('alice', 'second'))).toBeDefined();
    await one.deleteUser('alice');
    expect(one.authorize(alice, 'read', { type: 'topic', name: 'x' })).toBe(false);
  });

  test('who are deleted cannot use their certificate, on any node or after a restart', async () => {
    const meta = new MemoryMeta();
    const [one, other] = [await openAccess({ rules: [rule({ user: '*' })] }, meta), await openAccess({}, meta)];
    const byCertificate = login(undefined, undefined, { certificate: 'alice' });
    const beforeTheUser = await one.login(byCertificate);
    await one.setUser('alice', { role: 'none' });
    const asTheUser = await one.login(byCertificate);
    await one.deleteUser('alice');
    await new Promise((resolve) => setImmediate(resolve));
    for (const access of [one, other, await openAccess({}, meta)]) {
      for (const principal of [beforeTheUser, asTheUser]) {
        expect(access.isValid(principal)).toBe(false);
        expect(access.authorize(principal, 'read', { type: 'topic', name: 'x' })).toBe(false);
      }
      expect(access.unnamed(byCertificate)).toBeUndefined();
    }
    expect(await one.login(byCertificate)).toBeUndefined();
    await one.setUser('alice', { role: 'read' });
    expect(one.roleOf(await one.login(byCertificate))).toBe('read');
  });

  test('can be deleted even with a name of 507 bytes, the longest that Meta accepts', async () => {
    const access = await openAccess();
    const name = '語'.repeat(169);
    await access.setUser(name, { role: 'none' });
    expect(await access.deleteUser(name)).toBe(true);
    expect(access.unnamed(login(undefined, undefined, { certificate: name }))).toBeUndefined();
  });

  test('lose their logins when the password changes or connecting is denied, and only then', async () => {
    const access = await openAccess();
    await access.setScramKeys('alice', 'SCRAM-SHA-256', await scramKeys('SCRAM-SHA-256', 'first'));
    const byPassword = await access.login(login('alice', 'first'));
    const byCertificate = await access.login(login(undefined, undefined, { certificate: 'alice' }));
    const valid = () => [byPassword, byCertificate].map((principal) => access.isValid(principal));
    await access.setUser('alice', { password: 'first', role: 'read' });
    expect(valid()).toEqual([true, true]);
    await access.setUser('alice', { password: 'second' });
    expect(valid()).toEqual([false, true]);
    await access.addRule(rule({ effect: 'deny', operation: 'connect', resource: 'cluster', name: '' }));
    expect(valid()).toEqual([false, false]);
  });

  test('who are deleted can log in with a token only if it names a role', async () => {
    const tokens = { authenticate: async ({ token }) => ({ name: 'alice', ...(token && { role: token }) }) };
    const access = await openAccess({}, new MemoryMeta(), systemClock, [tokens]);
    await access.setUser('alice', { role: 'none' });
    const connected = await access.login(login(undefined, undefined, { token: 'admin' }));
    await access.deleteUser('alice');
    expect([access.isValid(connected), access.roleOf(connected)]).toEqual([false, 'none']);
    expect(await access.login(login(undefined, undefined, { token: '' }))).toBeUndefined();
    const again = await access.login(login(undefined, undefined, { token: 'read' }));
    expect([access.isValid(again), access.roleOf(again)]).toEqual([true, 'read']);
  });

  test('are not overwritten by a create, and are not created by an update with a mistyped name', async () => {
    const access = await openAccess();
    await access.setUser('alice', { password: 'first', role: 'none', exists: false });
    await expect(access.setUser('alice', { role: 'admin', exists: false })).rejects.toMatchObject({
      code: 'USER_EXISTS',
    });
    await expect(access.setUser('alise', { role: 'read', exists: true })).rejects.toMatchObject({
      code: 'USER_UNKNOWN',
    });
    await access.setUser('alice', { role: 'read', exists: true });
    expect([...access.users()].map(({ name, role }) => [name, role])).toEqual([['alice', 'read']]);
  });

  test('wait longer after each failed login', async () => {
    const clock = new VirtualClock();
    const wrong = new FailedLogins(clock);
    const answered = [];
    for (const name of ['first', 'second', 'third']) void wrong.pause('10.0.0.7').then(() => answered.push(name));
    void wrong.pause('10.0.0.8').then(() => answered.push('other'));
    await clock.advance(100);
    expect(answered).toEqual(['first', 'other']);
    await clock.advance(200);
    expect(answered).toEqual(['first', 'other', 'second', 'third']);
  });

  test.each(['SCRAM-SHA-256', 'SCRAM-SHA-512'])('prove their password with %s', async (mechanism) => {
    const keys = await scramKeys(mechanism, 'pencil');
    const run = (password, { name = 'us=2Cer', inFront = '' } = {}) => {
      const exchange = new ScramExchange({ mechanism, nonce: 'server', keysOf: () => keys });
      const bare = `n=${name},r=client`;
      const challenge = exchange.first(`n,,${bare}`);
      const [, nonce, salt, iterations] = /^r=(.*),s=(.*),i=(.*)$/.exec(challenge);
      const hash = mechanism === 'SCRAM-SHA-256' ? 'sha256' : 'sha512';
      const length = hash === 'sha256' ? 32 : 64;
      const salted = pbkdf2Sync(password, Buffer.from(salt, 'base64'), Number(iterations), length, hash);
      const key = createHmac(hash, salted).update('Client Key').digest();
      const stored = createHash(hash).update(key).digest();
      const before = `c=biws,r=${inFront}${nonce}`;
      const signature = createHmac(hash, stored).update(`${bare},${challenge},${before}`).digest();
      const proof = Buffer.from(key.map((byte, at) => byte ^ signature[at])).toString('base64');
      return exchange.final(`${before},p=${proof}`);
    };
    expect(run('pencil')).toMatchObject({ user: 'us,er', isRight: true, answer: expect.stringMatching(/^v=/) });
    expect(run('pen')).toMatchObject({ isRight: false, answer: 'e=invalid-proof' });
    // older versions of librdkafka repeat the client nonce in front of the combined nonce
    expect(run('pencil', { inFront: 'client' })).toMatchObject({ isRight: true });
  });
});

describe('rules', () => {
  const alice = { name: 'alice', tenant: 'default', clientId: 'meter-1', host: '10.0.0.7' };
  const isAllowed = (rules, operation, resource, who = alice) =>
    new RuleBook(rules).decide(who, 'none', operation, resource).allowed;
  const topic = (name) => ({ type: 'topic', name });
  const mqtt = (name, ...topics) => ({ type: 'mqtt-topic', name, topics: () => topics });

  test.each([
    ...ALL_INTERNAL_TOPICS,
    '.bridge-dead.held-messages-that-the-other-broker-has-refused-as-not-authorized.hub',
  ])('%s is read only by admins, or by a rule with its exact name', (name) => {
    const reads = (role, ...rules) => new RuleBook(rules).decide(alice, role, 'read', topic(name)).allowed;
    expect([reads('read'), reads('write'), reads('write', rule({}), rule({ name: '__*' }))]).toEqual([
      false,
      false,
      false,
    ]);
    expect([reads('admin'), reads('none', rule({}), rule({ name }))]).toEqual([true, true]);
  });

  test.each([
    ['a name', [rule({ name: 'orders' })], 'read', topic('orders'), true],
    ['another name', [rule({ name: 'orders' })], 'read', topic('orders-2'), false],
    ['a name prefix', [rule({ name: 'orders*' })], 'read', topic('orders-2'), true],
    [
      'a deny rule overrides an allow rule',
      [rule({}), rule({ effect: 'deny', name: 'orders' })],
      'read',
      topic('orders'),
      false,
    ],
    ['another host', [rule({ host: '10.0.0.8' })], 'read', topic('orders'), false],
    ['read permission implies describe', [rule({ operation: 'read' })], 'describe', topic('orders'), true],
    ['read permission does not imply write', [rule({ operation: 'read' })], 'write', topic('orders'), false],
    ['write permission implies idempotent write', [rule({ operation: 'write' })], 'write', { type: 'cluster' }, true],
    ['a topic rule does not apply to a group', [rule({})], 'read', { type: 'group', name: 'orders' }, false],
    ['an MQTT name that equals the topic name', [rule({ name: 'orders' })], 'write', mqtt('orders', 'orders'), true],
    ['an MQTT name that maps to the topic', [rule({ name: 'mqtt' })], 'write', mqtt('a/b', 'mqtt'), true],
    [
      'a filter over several topics, of which only one is allowed',
      [rule({ name: 'mqtt' })],
      'read',
      mqtt('#', 'mqtt', 'orders'),
      false,
    ],
    [
      'a filter that could match a denied topic',
      [rule({}), rule({ effect: 'deny', name: 'orders' })],
      'read',
      mqtt('#', 'mqtt'),
      false,
    ],
    [
      'a filter with the client id',
      [rule({ resource: 'mqtt-topic', name: 'devices/%c/#' })],
      'write',
      mqtt('devices/meter-1/t'),
      true,
    ],
    [
      'the id of another client',
      [rule({ resource: 'mqtt-topic', name: 'devices/%c/#' })],
      'write',
      mqtt('devices/meter-2/t'),
      false,
    ],
    [
      'a subscription wider than the rule',
      [rule({ resource: 'mqtt-topic', name: 'devices/%c/#' })],
      'read',
      mqtt('devices/#'),
      false,
    ],
  ])('%s', (_, rules, operation, resource, expected) => {
    expect(isAllowed(rules, operation, resource)).toBe(expected);
  });

  test.each(['+', '#', 'a/b', ''])('the client id "%s" does not widen a filter', (clientId) => {
    const own = [rule({ resource: 'mqtt-topic', name: 'devices/%c/#' })];
    expect(isAllowed(own, 'write', mqtt('devices/meter-2/t'), { ...alice, clientId })).toBe(false);
    const denied = [rule({}), rule({ resource: 'mqtt-topic', effect: 'deny', name: 'devices/%c/#' })];
    expect(isAllowed(denied, 'write', mqtt('devices/meter-2/t', 'mqtt'), { ...alice, clientId })).toBe(false);
  });
});

test.each([
  ['192.0.2.7', '::ffff:192.0.2.7'],
  ['::ffff:192.0.2.7', '::ffff:192.0.2.7'],
  ['0:0:0:0:0:0:0:1', '::1'],
  ['2001:DB8::7', '2001:db8:0:0:0:0:0:7'],
])('a rule for the host %s applies to a client at %s', async (host, seen) => {
  const access = await openAccess({ anonymous: 'write', rules: [rule({ effect: 'deny', user: '*', host })] });
  const mayRead = (from) =>
    access.authorize(access.unnamed({ protocol: 'kafka', host: from }), 'read', { type: 'topic', name: 't' });
  expect([mayRead(seen), mayRead('::2')]).toEqual([false, true]);
});

test('a user name without a password neither authenticates nor overrides a certificate', async () => {
  const access = await openAccess({ anonymous: 'read' });
  await access.setUser('alice', { password: 'pencil' });
  const nameOf = async (login) => (await access.login({ protocol: 'mqtt', host: '127.0.0.1', ...login }))?.name;
  expect(await nameOf({ user: 'alice', certificate: 'meter-1' })).toBe('meter-1');
  expect(await nameOf({ user: '', password: '' })).toBe('anonymous');
  expect(await nameOf({ user: 'alice' })).toBeUndefined();
});

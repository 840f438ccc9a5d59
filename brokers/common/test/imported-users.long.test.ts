import { createHash } from 'node:crypto';
import { Access } from '@robustmq/broker-common/internal/access';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { scramKeys } from '../src/access/scram.ts';

async function openAccess(meta = new MemoryMeta(), clock = systemClock) {
  const settings = { anonymous: 'refused', external: 'none', rules: [] };
  const access = new Access({ settings, clock, random: systemRandom, logger: silentLogger });
  await access.open(meta);
  onTestFinished(() => access.close());
  return access;
}

let logins = 0;
/** Each login comes from another address, so that failures are not delayed. */
const login = (user, password) => ({ protocol: 'mqtt', host: `192.0.2.${++logins % 250}`, user, password });
const base64 = (hex) => Buffer.from(hex, 'hex').toString('base64');
const saltFirst = (digest, password) => ({
  algorithm: `${digest}-salt-password`,
  salt: base64('908dc60a'),
  hash: createHash(digest).update(Buffer.from('908dc60a', 'hex')).update(password).digest('base64'),
});

/** Written by mosquitto_passwd 2.0.11, for `pässword`. */
const MOSQUITTO_6 = {
  algorithm: 'sha512-password-salt',
  salt: 'JjQ8lqZvAcQg5sAL',
  hash: 'mqZB8iMS9/Z0dc3aMkUJkNup5AJKBuqlX7vS7HRH2OI0BhQaWwT5amtFfpZ9772tHewQcBEE8ABBcnImKmq/pw==',
};
const MOSQUITTO_7 = {
  algorithm: 'pbkdf2-sha512',
  iterations: 101,
  salt: 'QaU2XCNmZSvd9I+D',
  hash: 'J2OnWW2NMmlzt4giklRrIBW1Nb8HIgc7wMX1XAO9/ECBi1EZ8YmF+jQOFQU3q86YtTfVEdsC5SCcrNVxhSbYDQ==',
};
/** A test vector of Argon2's reference implementation, for `password`. */
const ARGON2 = {
  algorithm: 'argon2id',
  iterations: 2,
  memoryKiB: 65_536,
  parallelism: 1,
  salt: 'c29tZXNhbHQ',
  hash: 'CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc',
};
/** The example in RabbitMQ's manual, for `test12`. */
const RABBITMQ = {
  algorithm: 'sha256-salt-password',
  salt: base64('908dc60a'),
  hash: Buffer.from('kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR', 'base64').subarray(4).toString('base64'),
};
const meter = { name: 'meter', role: 'none', passwordHash: MOSQUITTO_7 };
const outcomes = (results) => results.map(({ outcome, cause }) => cause ?? outcome);

describe('an imported hash', () => {
  test.each([
    [MOSQUITTO_6, 'pässword'],
    [MOSQUITTO_7, 'pässword'],
    [ARGON2, 'password'],
    [RABBITMQ, 'test12'],
    [saltFirst('sha512', 'test12'), 'test12'],
    [saltFirst('md5', 'test12'), 'test12'],
  ])('$algorithm accepts only its password after a restart, and can be read back', async (passwordHash, password) => {
    const meta = new MemoryMeta();
    await (await openAccess(meta)).importUsers([{ ...meter, passwordHash }]);
    const access = await openAccess(meta);
    expect([...access.users()]).toEqual([{ name: 'meter', role: 'none', scram: {}, passwordHash }]);
    expect(await access.login(login('meter', Buffer.from(password)))).toMatchObject({ name: 'meter' });
    expect(await access.login(login('meter', `${password}x`))).toBeUndefined();
    expect([...access.users()][0].passwordHash).toEqual(passwordHash);
  });

  test('of the empty password does not admit a client that sends none', async () => {
    const access = await openAccess();
    await access.importUsers([{ ...meter, passwordHash: saltFirst('md5', '') }]);
    expect(await access.login(login('meter'))).toBeUndefined();
  });

  test('survives a change of role, and the same password adds SCRAM keys without ending a login', async () => {
    const access = await openAccess();
    await access.importUsers([meter]);
    const principal = await access.login(login('meter', 'pässword'));
    await access.setUser('meter', { role: 'read' });
    await access.setUser('meter', { password: 'pässword' });
    expect(access.isValid(principal)).toBe(true);
    const [{ scram, passwordHash }] = access.users();
    expect([Object.keys(scram), passwordHash]).toEqual([['SCRAM-SHA-256', 'SCRAM-SHA-512'], MOSQUITTO_7]);
    expect(await access.login(login('meter', 'pässword'))).toBeDefined();
  });

  test.each([
    ['a new password', (access) => access.setUser('meter', { password: 'new' })],
    ['new SCRAM keys', async (a) => a.setScramKeys('meter', 'SCRAM-SHA-512', await scramKeys('SCRAM-SHA-512', 'new'))],
    ['another import', (access) => access.importUsers([{ ...meter, passwordHash: RABBITMQ }], { overwrite: true })],
    ['deleting the user', (access) => access.setUser('other', {}).then(() => access.deleteUser('meter'))],
  ])('stops working after %s, also for open connections', async (_, change) => {
    const access = await openAccess();
    await access.importUsers([meter]);
    const principal = await access.login(login('meter', 'pässword'));
    await change(access);
    expect(access.isValid(principal)).toBe(false);
    expect(await access.login(login('meter', 'pässword'))).toBeUndefined();
  });

  test('is refused if it is malformed or one past a limit', async () => {
    const access = await openAccess();
    const check = async (hashes) => {
      const users = hashes.map((passwordHash, at) => ({ ...meter, name: `m${at}`, passwordHash }));
      return new Set(outcomes(await access.importUsers(users, { validateOnly: true })));
    };
    const largest = { ...ARGON2, memoryKiB: 131_072, iterations: 8, parallelism: 16 };
    expect(await check([{ ...MOSQUITTO_7, iterations: 1_000_000 }, largest])).toEqual(new Set(['created']));
    const invalid = [
      ...[0, 1_000_001, 1.5, undefined].map((iterations) => ({ ...MOSQUITTO_7, iterations })),
      { ...largest, memoryKiB: 131_073, iterations: 1 },
      { ...largest, iterations: 9 },
      { ...largest, parallelism: 17 },
      { ...ARGON2, salt: 'AAAA' },
      { ...MOSQUITTO_6, hash: '' },
      { ...MOSQUITTO_6, hash: MOSQUITTO_6.hash.slice(0, 40) },
      { ...MOSQUITTO_6, algorithm: 'constructor' },
    ];
    expect(await check(invalid)).toEqual(new Set(['invalid']));
  });

  test('that is slow makes the login of an unknown user wait as long', async () => {
    const delays = [];
    let now = 0;
    const timer = (ms, run) => {
      delays.push(ms);
      return systemClock.timer(0, run);
    };
    // time passes only between the two readings around the hash that is measured
    const readings = [0, 0, 0, 700];
    const monotonic = () => {
      now = readings.shift() ?? now;
      return now;
    };
    const access = await openAccess(new MemoryMeta(), { wall: systemClock.wall, monotonic, timer });
    await access.importUsers([meter]);
    expect(await access.login(login('nobody', 'x'))).toBeUndefined();
    expect(delays).toContain(700);
  });
});

describe('a rule that excludes names', () => {
  const ruleFor = (name, effect = 'allow') => ({
    effect,
    user: 'meter',
    host: '*',
    operation: 'read',
    resource: 'topic',
    name,
  });

  test.each([
    ['*!test-*', ['a', 'test', 'a.test-b'], ['test-', 'test-a']],
    ['a--b.*!*--*', ['a--b.', 'a--b.c-d'], ['a--b.c--d', 'a--c']],
    ['a-*!*--*', ['a-b'], ['a--b']],
  ])('%s allows %j and not %j', async (pattern, allowed, others) => {
    const access = await openAccess();
    await access.addRule(ruleFor(pattern));
    const mayRead = (name) => access.wouldAllow({ name: 'meter', tenant: 'default' }, 'read', { type: 'topic', name });
    expect([...allowed, ...others].filter(mayRead)).toEqual(allowed);
  });

  test('cannot deny', async () => {
    const meta = new MemoryMeta();
    const access = await openAccess(meta);
    await expect(access.addRule(ruleFor('*!a*', 'deny'))).rejects.toThrow('matches no topic');
  });
});

describe('an import', () => {
  test('replaces or restores a user only when told to, and never an admin', async () => {
    const access = await openAccess();
    await access.setUser('admin', { role: 'admin', password: 'ours' });
    await access.setUser('taken', { role: 'none', password: 'ours' });
    await access.setUser('gone', {});
    await access.deleteUser('gone');
    const users = ['admin', 'taken', 'gone', 'new', 'new', 'a,b'].map((name) => ({ ...meter, name }));
    const run = async (options) => outcomes(await access.importUsers(users, options)).join(' ');
    expect(await run({ validateOnly: true })).toBe('admin exists deleted created invalid invalid');
    expect(await run()).toBe('admin exists deleted created invalid invalid');
    expect(await run({ overwrite: true })).toBe('admin replaced created unchanged invalid invalid');
    expect(await access.login(login('admin', 'ours'))).toBeDefined();
    expect(await access.login(login('taken', 'ours'))).toBeUndefined();
  });

  test('keeps a user that another node has just created, and writes the rest of the batch', async () => {
    const meta = new MemoryMeta();
    const [stale, other] = [await openAccess(meta), await openAccess(meta)];
    await stale.close(); // it no longer follows Meta
    await other.setUser('m70', { role: 'admin', password: 'ours' });
    const users = Array.from({ length: 200 }, (_, at) => ({ ...meter, name: `m${at}` }));
    expect(outcomes(await stale.importUsers(users))).toEqual(users.map((_, at) => (at === 70 ? 'exists' : 'created')));
    const restarted = await openAccess(meta);
    expect([...restarted.users()]).toHaveLength(200);
    expect(await restarted.login(login('m70', 'ours'))).toBeDefined();
  });
});

test('a deny rule with %c applies to a client id that contains a slash', async () => {
  const access = await openAccess();
  const rule = { user: '*', host: '*', operation: 'read', resource: 'mqtt-topic' };
  await access.addRule({ ...rule, effect: 'deny', name: 'keys/%c/private' });
  const principal = { name: 'meter', tenant: 'default', role: 'read', clientId: 'a/b' };
  const mayRead = (name) => access.wouldAllow(principal, 'read', { type: 'mqtt-topic', name });
  expect([mayRead('keys/a/b/private'), mayRead('keys/a/b/public')]).toEqual([false, true]);
});

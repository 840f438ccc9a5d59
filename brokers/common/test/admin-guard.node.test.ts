import { Access } from '@robustmq/broker-common/internal/access';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { scramKeys } from '../src/access/scram.ts';

const ADMIN = { role: 'admin', password: 'pencil' };
const RULE = { effect: 'allow', user: 'app', host: '*', operation: 'read', resource: 'topic', name: 't' };
const NOBODY = { protocol: 'mqtt', host: '127.0.0.1' };

function newAccess(anonymous) {
  const settings = { anonymous, external: 'none', rules: [] };
  const access = new Access({ settings, clock: systemClock, random: systemRandom, logger: silentLogger });
  onTestFinished(() => access.close());
  return access;
}

async function openAccess(meta = new MemoryMeta(), anonymous = undefined) {
  const access = newAccess(anonymous);
  await access.open(meta);
  return access;
}

test('a client without a login is no admin until the users are loaded, and is cut off by the first one', async () => {
  const access = newAccess();
  const client = access.unnamed(NOBODY);
  const mayAlter = () => access.wouldAllow(client, 'alter', { type: 'cluster' });
  expect(mayAlter()).toBe(false);
  await access.open(new MemoryMeta());
  expect([mayAlter(), access.isValid(client)]).toEqual([true, true]);
  await access.setUser('root', ADMIN);
  expect([mayAlter(), access.isValid(client), access.unnamed(NOBODY)]).toEqual([false, false, undefined]);
});

test.each([
  ['a user', (access) => access.setUser('app', { role: 'write', password: 'pencil' })],
  ['an admin without a password', (access) => access.setUser('root', { role: 'admin' })],
  ['SCRAM keys', async (access) => access.setScramKeys('app', 'SCRAM-SHA-256', await scramKeys('SCRAM-SHA-256', 'a'))],
  ['imported users', (access) => access.importUsers([{ name: 'app', role: 'none' }])],
  ['a rule', (access) => access.addRule(RULE)],
  ['imported rules', (access) => access.importRules([RULE])],
])('%s cannot come before the first admin', async (_, add) => {
  const access = await openAccess();
  await expect(add(access)).rejects.toMatchObject({ code: 'ADMIN_NEEDED' });
  expect(access.anonymous).toBe('admin');
  await access.setUser('first', ADMIN);
  await add(access);
  expect([...access.users(), ...access.rules()]).toHaveLength(2);
});

test.each([
  ['deleted', (access) => access.deleteUser('root')],
  ['revoked', (access) => access.store.deleteUser('root', true)],
  ['given another role', (access) => access.setUser('root', { role: 'write' })],
  ['left without a password', (access) => access.setUser('root', { passwordHash: null })],
])('the last admin cannot be %s', async (_, change) => {
  const access = await openAccess();
  await access.setUser('root', ADMIN);
  await access.setUser('by-certificate', { role: 'admin' });
  await expect(change(access)).rejects.toMatchObject({ code: 'LAST_ADMIN' });
  expect(access.generationOf('root')).toBe(0);
  expect(access.roleOf(await access.login({ ...NOBODY, user: 'root', password: 'pencil' }))).toBe('admin');
  await access.setUser('other', ADMIN);
  await change(access);
});

test('of two admins who delete each other on two nodes, one remains', async () => {
  const meta = new MemoryMeta();
  const one = await openAccess(meta);
  for (const name of ['ann', 'bob']) await one.setUser(name, ADMIN);
  const other = await openAccess(meta);
  const results = await Promise.allSettled([one.deleteUser('ann'), other.deleteUser('bob')]);
  expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
  expect([...(await openAccess(meta)).users()]).toHaveLength(1);
});

test('nobody can be locked out while anonymous clients are configured as admins', async () => {
  const access = await openAccess(undefined, 'admin');
  await access.setUser('app', {});
  await access.setUser('root', ADMIN);
  expect(await access.deleteUser('root')).toBe(true);
  expect([...access.users()]).toMatchObject([{ name: 'app', role: 'none' }]);
});

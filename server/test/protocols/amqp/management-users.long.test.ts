import { createHash } from 'node:crypto';
import { Access } from '@robustmq/broker-common/internal/access';
import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { expect, onTestFinished, test, vi } from 'vitest';
import { configIn, inFolder, urlOf, withNode } from '../../support/node-fixture.ts';
import { channelOn, http, PASSWORD, POLL_OPTIONS, send } from './clients.ts';

const sets = ['brokers.amqp.port=0', 'brokers.amqp.virtualHosts=["shop", "a/b"]', 'access.anonymous=admin'];
const all = (pattern) => ({ configure: pattern, write: pattern, read: pattern });
const statusOf = async (...request) => (await http(...request)).status;
const rulesOf = async (node) => (await http(node, 'GET v1/rules')).json.rules;

function hashed(digest, password = PASSWORD) {
  const salt = Buffer.of(1, 2, 3, 4);
  const hash = createHash(digest).update(salt).update(password).digest();
  const password_hash = Buffer.concat([salt, hash]).toString('base64');
  return { password_hash, hashing_algorithm: `rabbit_password_hashing_${digest}` };
}

test('users, permissions and vhosts read back as written, also after a restart and a change by the Admin API', () =>
  inFolder(async (folder) => {
    const start = async () => startNode(await configIn(folder, sets), { logger: silentLogger });
    let node = await start();
    try {
      const patterns = { configure: '^(amq\\.gen.*|orders)$', write: '.*', read: '' };
      const topic = { exchange: 'amq.topic', write: '.*', read: '^.*$' };
      for (const status of [201, 204]) {
        expect(await statusOf(node, 'PUT users/app', { tags: 'monitoring, mine', password: PASSWORD })).toBe(status);
        expect(await statusOf(node, 'PUT permissions/shop/app', patterns)).toBe(status);
        expect(await statusOf(node, 'PUT topic-permissions/shop/app', topic)).toBe(status);
        expect(await statusOf(node, 'PUT vhosts/new', { description: 'd', tags: 'a,b' })).toBe(status);
      }
      await http(node, 'PUT v1/users/app', { password: PASSWORD });
      await node.stop();
      node = await start();
      const owner = { user: 'app', vhost: 'shop' };
      for (const [path, json] of [
        ['users/app', { name: 'app', tags: ['monitoring', 'mine'], limits: {}, password_hash: 'redacted' }],
        ['permissions/shop/app', { ...owner, ...patterns }],
        ['users/app/permissions', [{ ...owner, ...patterns }]],
        ['vhosts/%2F/permissions', []],
        ['topic-permissions/shop/app', [{ ...owner, ...topic }]],
        ['vhosts/new', expect.objectContaining({ name: 'new', description: 'd', tags: ['a', 'b'] })],
      ])
        expect((await http(node, `GET ${path}`)).json, path).toEqual(json);

      await http(node, 'PUT v1/users/app', { role: 'admin' });
      expect((await http(node, 'GET users/app')).json.tags).toEqual(['administrator', 'monitoring', 'mine']);

      await http(node, 'DELETE vhosts/shop');
      await http(node, 'PUT vhosts/shop');
      expect(await rulesOf(node)).toEqual([]);
      for (const kind of ['permissions', 'topic-permissions'])
        expect((await http(node, `GET ${kind}`)).json).toEqual([]);
    } finally {
      await node.stop();
    }
  }));

test('a permission allows no name that its pattern does not match, and none in another vhost', () =>
  withNode({ sets }, async (node) => {
    await http(node, 'PUT users/app', { tags: '', password: PASSWORD });
    await http(node, 'PUT vhosts/later');
    const names = ['a', 'amq2', 'amqp-shop.a', 'team_a', 'team_a.x', 'team:a', 'team a', 'x:y', 'b'];
    const hosts = ['%2F', 'shop', 'a%2Fb', 'later'];
    for (const vhost of hosts.slice(0, 3)) {
      for (const pattern of ['.*', '^a', '^amqp-', '^team_a', '^(b|x:y)$', '[ :]a$', '^$']) {
        expect(await statusOf(node, `PUT permissions/${vhost}/app`, all(pattern))).toBeLessThan(300);
        const allowed = [];
        for (const host of hosts)
          for (const name of names) {
            const request = `PUT exchanges/${host}/${encodeURIComponent(name)}`;
            if ((await statusOf(node, request, { type: 'direct' }, 'app')) < 300) allowed.push(`${host} ${name}`);
          }
        const matching = names.filter((name) => new RegExp(pattern).test(name));
        expect(allowed, pattern).toEqual(matching.map((name) => `${vhost} ${name}`));
      }
      expect(await statusOf(node, `DELETE permissions/${vhost}/app`)).toBe(204);
    }
    expect(await rulesOf(node)).toEqual([]);
  }));

test('what cannot be enforced is refused with advice, and changes nothing', () =>
  withNode({ sets }, async (node) => {
    await http(node, 'PUT users/app', { tags: '', password: PASSWORD });
    await http(node, 'PUT permissions/shop/app', all('^orders'));
    const state = () => Promise.all(['users', 'permissions', 'v1/rules'].map((path) => http(node, `GET ${path}`)));
    const before = await state();
    for (const [path, body, advice] of [
      ['permissions/shop/app', { ...all('.*'), read: '(a)\\1' }, 'read: the pattern is invalid'],
      ['permissions/shop/app', all('a{999}b{999}c{999}'), 'too complex'],
      ['permissions/shop/app', all('a'.repeat(2001)), '2000 characters'],
      ['permissions/shop/app', { read: '.*' }, 'configure must be'],
      ['permissions/shop/nobody', all('.*'), 'does not exist'],
      ['topic-permissions/shop/app', { exchange: 'x', write: '(', read: '.*' }, 'Use RE2 syntax'],
      ['users/app', { password: 'other' }, 'tags is required'],
      ['users/app', { tags: '', password_hash: 'AAAAAAAA' }, 'truncated'],
      ['users/app', { tags: '', ...hashed('sha1') }, 'hashing_algorithm must be'],
      ['users/anonymous', { tags: '' }, 'reserved'],
      ['users/guest', { tags: 'administrator', password: 'guest' }, 'use another name'],
    ])
      expect(await http(node, `PUT ${path}`, body)).toMatchObject({
        status: 400,
        json: { reason: expect.stringContaining(advice) },
      });
    expect(await statusOf(node, 'PUT users/app', { tags: 'administrator', password: PASSWORD }, 'app')).toBe(401);
    expect(await statusOf(node, 'PUT permissions/shop/app', all('.*'), 'app')).toBe(401);
    expect(await state()).toEqual(before);
    await channelOn(node, { user: 'app', vhost: 'shop' });
  }));

test('concurrent changes of a permission leave no rule behind, and narrowing it closes a consumer', () =>
  withNode({ sets }, async (node) => {
    await http(node, 'PUT users/app', { tags: '', password: PASSWORD });
    await Promise.all(['.*', '^a', '^b', '^c'].map((each) => http(node, 'PUT permissions/shop/app', all(each))));
    await http(node, 'DELETE permissions/shop/app');
    expect(await rulesOf(node)).toEqual([]);

    await http(node, 'PUT permissions/shop/app', all('.*'));
    const channel = await channelOn(node, { user: 'app', vhost: 'shop' });
    await channel.assertQueue('orders');
    await channel.consume('orders', () => {});
    await http(node, 'PUT permissions/shop/app', { ...all('.*'), read: '^other' });
    expect(await channel.failed).toContain('ACCESS_REFUSED');
    await http(node, 'DELETE users/app');
    await channel.closed;
    expect(await rulesOf(node)).toEqual([]);
  }));

test.each(['sha256', 'sha512', 'md5'])(
  'a %s hash that is put or imported admits its password, and is never shown',
  (digest) =>
    withNode({ sets }, async (node) => {
      await http(node, 'PUT users/put', { tags: '', password: 'the-earlier-one' });
      await http(node, 'PUT users/put', { tags: 'administrator', ...hashed(digest) });
      const { json } = await http(node, 'POST definitions', {
        users: [
          { name: 'imported', tags: ['management'], ...hashed(digest) },
          { name: 'wrong', tags: 'administrator', ...hashed(digest, 'another') },
        ],
        permissions: [{ user: 'imported', vhost: '/', ...all('.*') }],
        topic_permissions: [{ user: 'imported', vhost: '/', exchange: 'amq.topic', write: '^eu', read: '.*' }],
      });
      expect(json.skipped).toEqual([]);
      await channelOn(node, { user: 'put' });
      const channel = await channelOn(node, { user: 'imported' });
      await send(channel, 'amq.direct', 'us', 'allowed');
      channel.publish('amq.topic', 'us', Buffer.from('refused, as by RabbitMQ'));
      expect(await channel.failed).toContain('ACCESS_REFUSED');
      expect(await statusOf(node, 'GET whoami', undefined, 'wrong')).toBe(401);
      const { hashing_algorithm } = hashed(digest);
      expect((await http(node, 'GET users/imported')).json).toEqual({
        name: 'imported',
        tags: ['management'],
        limits: {},
        password_hash: 'redacted',
        hashing_algorithm,
      });

      // RabbitMQ's tools send guest/guest by default
      const headers = { authorization: `Basic ${btoa('guest:guest')}` };
      expect(await (await fetch(`${urlOf(node)}/api/whoami`, { headers })).json()).toMatchObject({ name: 'anonymous' });
      await http(node, 'PUT users/put', { tags: 'administrator' });
      await expect.poll(() => statusOf(node, 'GET whoami', undefined, 'put'), POLL_OPTIONS).toBe(401);
    }),
);

test('guest/guest is refused where anonymous clients are', () =>
  withNode({ sets: [...sets, 'access.anonymous=refused'] }, async (node) => {
    const headers = { authorization: `Basic ${btoa('guest:guest')}` };
    expect((await fetch(`${urlOf(node)}/api/whoami`, { headers })).status).toBe(401);
  }));

test('rules without patterns are named if they would override a permission, and go with their vhost', () =>
  withNode({ sets }, async (node) => {
    await http(node, 'PUT users/app', { tags: '', password: PASSWORD });
    const rule = (effect, name) => ({ effect, user: 'app', operations: ['read'], resource: 'topic', name });
    for (const [effect, name, request] of [
      ['allow', 'amqp-shop.*', 'PUT permissions/shop/app'],
      ['allow', 'amqp-shop.*', 'DELETE permissions/shop/app'],
      ['allow', '*', 'PUT permissions/shop/app'],
      ['allow', 'orders*', 'PUT permissions/%2F/app'],
      ['deny', 'amqp-shop.*', 'PUT permissions/shop/app'],
    ]) {
      await http(node, 'POST v1/rules', rule(effect, name));
      expect((await http(node, request, all('^app'))).json.reason).toContain(`${effect} read ${name}.`);
      await http(node, 'DELETE v1/rules', rule(effect, name));
      expect(await rulesOf(node)).toEqual([]);
    }
    await http(node, 'POST v1/rules', rule('allow', 'amqp-shop.app1'));
    expect(await statusOf(node, 'PUT permissions/shop/app', all('^app'))).toBe(201);
    expect(await statusOf(node, 'PUT permissions/%2F/app', all('.*'))).toBe(201);
    expect(await statusOf(node, 'PUT permissions/shop/app', all('^a'))).toBe(204);
    expect(await statusOf(node, 'DELETE permissions/%2F/app')).toBe(204);
    await http(node, 'DELETE vhosts/shop');
    expect(await rulesOf(node)).toEqual([]);
  }));

const ruleOf = (user, effect, operations, name) => ({ effect, user, operations, resource: 'topic', name });
const RIGHTS = ['create', 'delete', 'write', 'read'];

/** Runs a node whose user `app` has a permission in `shop` as a633bc55 stored it: as rules, and in its account. */
function withTranslated(patterns, rules, run) {
  return withNode({ sets }, async (node) => {
    const opened = vi.spyOn(Access.prototype, 'setUser');
    onTestFinished(() => opened.mockRestore());
    await http(node, 'PUT users/app', { tags: '', password: PASSWORD });
    const amqp = { tags: [], permissions: [{ vhost: 'shop', ...patterns }] };
    await opened.mock.contexts[0].setUser('app', { exists: true, attributes: () => ({ amqp }) });
    for (const rule of rules) await http(node, 'POST v1/rules', rule);
    await run(node);
  });
}

test('a permission that was stored as rules keeps their meaning until it is set again', () =>
  withTranslated(all('^amq'), [ruleOf('app', 'allow', RIGHTS, 'amqp-shop.amq*')], async (node) => {
    const file = { permissions: [{ user: 'app', vhost: 'shop', ...all('^amq') }] };
    const publish = () =>
      statusOf(node, 'POST exchanges/shop/amq.default/publish', { routing_key: 'q', payload: '' }, 'app');
    await http(node, 'POST v1/rules', ruleOf('other', 'deny', ['write'], 'amq.topic'));
    expect(await statusOf(node, 'PUT users/app', { tags: 'administrator', password: PASSWORD })).toBe(400);
    expect(await rulesOf(node)).toHaveLength(5);
    expect(await publish()).toBe(401);

    // a rule that was deleted by other means shows as drift
    const rule = { effect: 'allow', user: 'app', operations: ['read'], resource: 'topic', name: 'amqp-shop.amq*' };
    await http(node, 'DELETE v1/rules', rule);
    expect((await http(node, 'GET permissions')).json).toEqual([{ ...file.permissions[0], read: '' }]);

    expect((await http(node, 'POST definitions', file)).json.skipped).toEqual([]);
    expect((await http(node, 'GET permissions')).json).toEqual(file.permissions);
    expect(await rulesOf(node)).toMatchObject([{ effect: 'deny', user: 'other' }]);
    expect(await publish()).toBe(200);
  }));

test('an import names the rules of an earlier import that it cannot replace, until they are deleted', () =>
  withTranslated({ ...all(''), read: '^orders$' }, [], async (node) => {
    for (const user of ['app', 'external'])
      await http(node, 'POST v1/rules', ruleOf(user, 'allow', ['read'], 'amqp-shop.orders'));
    await http(node, 'POST v1/rules', ruleOf('app', 'deny', ['write'], 'amqp-shop.events'));
    const file = {
      permissions: ['app', 'external'].map((user) => ({ user, vhost: 'shop', ...all('q$'), read: '^orders$' })),
      topic_permissions: [{ user: 'app', vhost: 'shop', exchange: 'events', write: '^eu', read: '.*' }],
    };
    const skipped = async () => (await http(node, 'POST definitions', file)).json.skipped;
    expect(await skipped()).toMatchObject([
      { name: 'app', reason: expect.stringContaining('deny write amqp-shop.events') },
      { name: 'external', reason: expect.stringContaining('allow read amqp-shop.orders') },
    ]);
    for (const { effect, user, operation, resource, name } of await rulesOf(node))
      await http(node, 'DELETE v1/rules', { effect, user, operations: [operation], resource, name });
    expect(await skipped()).toEqual([]);
    expect((await http(node, 'GET definitions')).json).toMatchObject(file);
  }));

test('a change that fails to delete the rules of a permission shows as not done, and can be repeated', () =>
  withTranslated(all('^orders'), [ruleOf('app', 'allow', RIGHTS, 'amqp-shop.orders*')], async (node) => {
    const before = await rulesOf(node);
    const failing = vi.spyOn(Access.prototype, 'deleteRule').mockRejectedValue(new Error('Meta is unavailable'));
    onTestFinished(() => failing.mockRestore());
    expect(await statusOf(node, 'PUT permissions/shop/app', all('.*'))).toBe(500);
    failing.mockRestore();
    expect(await rulesOf(node)).toEqual(before);
    expect((await http(node, 'GET permissions/shop/app')).json).toMatchObject(all('^orders'));
    expect(await statusOf(node, 'PUT permissions/shop/app', all('.*'))).toBe(204);
    expect((await http(node, 'GET permissions/shop/app')).json).toMatchObject(all('.*'));
    expect(JSON.stringify(await rulesOf(node))).not.toContain('orders');
  }));

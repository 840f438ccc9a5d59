import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { Access } from '@robustmq/broker-common/internal/access';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { Kafka, logLevel } from 'kafkajs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { makeBatch } from '../support/batch.ts';
import { decodeResponse, framed } from '../support/core-client.ts';
import { RawClient } from '../support/raw-client.ts';
import { fetchOne, produceTo } from '../support/requests.ts';
import { runBroker } from '../support/run-broker.ts';

const pem = (name) => new URL(`../../../../test/support/certificates/${name}.pem`, import.meta.url);

async function brokerWithUsers(settings = {}, externals = []) {
  const world = { clock: systemClock, random: systemRandom, logger: silentLogger };
  const access = new Access({ ...world, settings: { anonymous: 'refused', external: 'write', rules: [] } }, externals);
  await access.open(new MemoryMeta());
  await access.setUser('alice', { password: 'pencil', role: 'write' });
  const running = await runBroker(settings, {
    authorizer: access,
    authenticator: access,
    accessControl: access,
  });
  onTestFinished(async () => {
    await running.broker.close();
    await access.close();
  });
  const topicsOf = async (sasl, more) => {
    const client = new Kafka({
      clientId: 'sasl',
      brokers: [running.address],
      logLevel: logLevel.NOTHING,
      retry: { retries: 0 },
      sasl,
      ...more,
    });
    const admin = client.admin();
    try {
      await admin.connect();
      await admin.createTopics({ topics: [{ topic: 'orders' }] });
      return await admin.listTopics();
    } finally {
      await admin.disconnect();
    }
  };
  return { ...running, access, topicsOf };
}

const alice = (mechanism, password = 'pencil') => ({ mechanism, username: 'alice', password });

describe('SASL', () => {
  test.each(['plain', 'scram-sha-256', 'scram-sha-512'])(
    'authenticates kafkajs with %s, and rejects bad credentials',
    async (mechanism) => {
      const { topicsOf } = await brokerWithUsers();
      expect(await topicsOf(alice(mechanism))).toEqual(['orders']);
      await expect(topicsOf(alice(mechanism, 'pen'))).rejects.toThrow(/uthentication/);
      await expect(topicsOf({ ...alice(mechanism), username: 'nobody' })).rejects.toThrow(/uthentication/);
      await expect(topicsOf(undefined)).rejects.toThrow();
    },
  );

  test('works over TLS, and advertises the host name in the certificate', async () => {
    const files = { certificate: fileURLToPath(pem('server')), key: fileURLToPath(pem('server-key')) };
    const { topicsOf, port } = await brokerWithUsers({ listeners: [{ host: '127.0.0.1', port: 0, tls: files }] });
    const ssl = { ca: [await readFile(pem('authority'))] };
    expect(await topicsOf(alice('scram-sha-256'), { brokers: [`localhost:${port}`], ssl })).toEqual(['orders']);
  });

  test('answers only requests needed for login before a client has logged in', async () => {
    const { port } = await brokerWithUsers();
    const client = await RawClient.connect(port);
    const errorOf = async (apiKey, version, message) => {
      client.send(apiKey, version, message);
      return (await client.frame()).readInt16BE(8);
    };
    expect(await errorOf(18, 0, {})).toBe(0);
    expect(await errorOf(36, 0, { authBytes: Buffer.from('x') })).toBe(34);
    expect(await errorOf(17, 1, { mechanism: 'GSSAPI' })).toBe(33);
    expect(await errorOf(17, 0, { mechanism: 'GSSAPI' })).toBe(33);
    client.send(3, 1, { topics: null });
    await client.closed;
  });
});

async function loggedIn(port) {
  const client = await RawClient.connect(port);
  client.send(17, 1, { mechanism: 'PLAIN' });
  await client.frame();
  client.send(36, 0, { authBytes: Buffer.from('\0alice\0pencil') });
  expect((await client.frame()).readInt16BE(8)).toBe(0);
  return client;
}

test('a client over its record quota is throttled, as producer and as consumer', async () => {
  const { access, port, storage } = await brokerWithUsers();
  await storage.createTopic('orders');
  await access.setQuota({ user: 'alice', messagesIn: 1000, messagesOut: 1000 });
  const client = await loggedIn(port);
  const throttled = async (apiKey, version, request) => {
    client.send(apiKey, version, request);
    return decodeResponse(await client.frame(), apiKey, version).throttleTimeMs;
  };
  const batch = makeBatch({ records: 1100 });
  expect(await throttled(0, 9, produceTo('orders', { batch }))).toBeGreaterThan(50);
  expect(await throttled(1, 11, fetchOne('orders', 0))).toBeGreaterThan(50);
});

describe('redpanda-data/redpanda#1270: after handshake version 0, tokens are sent without a request header', () => {
  async function begin(mechanism, token) {
    const client = await RawClient.connect((await brokerWithUsers()).port);
    client.send(17, 0, { mechanism });
    expect((await client.frame()).readInt16BE(8)).toBe(0);
    client.socket.write(framed(Buffer.from(token)));
    return client;
  }

  test('requests are served after a correct password', async () => {
    const client = await begin('PLAIN', '\0alice\0pencil');
    client.send(3, 1, { topics: null });
    expect(await client.frame()).toEqual(Buffer.alloc(4));
    expect(decodeResponse(await client.frame(), 3, 1).brokers).toHaveLength(1);
  });

  test.each(['\0alice\0pen', 'x'])('%j ends the connection', async (token) => {
    await expect((await begin('PLAIN', token)).frame()).rejects.toThrow('closed');
  });

  test('no request is answered half way through SCRAM', async () => {
    const client = await begin('SCRAM-SHA-256', 'n,,n=alice,r=abc');
    expect((await client.frame()).toString('utf8', 4)).toMatch(/^r=abc.*,i=4096$/);
    client.send(3, 1, { topics: null });
    await expect(client.frame()).rejects.toThrow('closed');
  });
});

test('confluentinc/confluent-kafka-python#1485: an expired token closes the connection without an authorization error', async () => {
  const until = systemClock.wall() + 3_600_000;
  const { port } = await brokerWithUsers({}, [{ authenticate: async () => ({ name: 'alice', until }) }]);
  const client = await loggedIn(port);
  const wall = vi.spyOn(systemClock, 'wall').mockReturnValue(until);
  onTestFinished(() => wall.mockRestore());
  client.send(0, 9, produceTo('orders'));
  await expect(client.frame()).rejects.toThrow('closed');
});

test('no memory is reserved for a large request before login', async () => {
  const { port, memory } = await brokerWithUsers();
  const taken = vi.spyOn(memory, 'tryTake');
  const client = await RawClient.connect(port);
  client.socket.write(framed(Buffer.alloc(1_000_000)).subarray(0, 100_000));
  await client.closed;
  expect(taken).not.toHaveBeenCalled();
});

test('a client whose user is deleted is disconnected', async () => {
  const { access, port } = await brokerWithUsers();
  const client = await loggedIn(port);
  await access.deleteUser('alice');
  await client.closed;
});

describe('Kafka ACLs', () => {
  test('map to cluster rules that clients can create, list and delete', async () => {
    const { access, address, topicsOf } = await brokerWithUsers();
    await access.setUser('root', { password: 'root', role: 'admin' });
    await access.setUser('bob', { password: 'bob', role: 'none' });
    const sasl = { mechanism: 'scram-sha-256', username: 'root', password: 'root' };
    const admin = new Kafka({ clientId: 'acls', brokers: [address], logLevel: logLevel.NOTHING, sasl }).admin();
    onTestFinished(() => admin.disconnect());
    await admin.connect();
    const acl = {
      resourceType: 2,
      resourceName: 'orders',
      resourcePatternType: 4,
      principal: 'User:bob',
      host: '*',
      operation: 8,
      permissionType: 3,
    };
    await admin.createAcls({ acl: [acl, { ...acl, operation: 5 }] });
    expect([...access.rules()]).toContainEqual({
      effect: 'allow',
      user: 'bob',
      host: '*',
      operation: 'describe',
      resource: 'topic',
      name: 'orders*',
    });
    expect(await topicsOf({ ...alice('plain', 'bob'), username: 'bob' })).toEqual(['orders']);
    const any = { ...acl, resourcePatternType: 2, resourceName: 'orders-1', operation: 1, permissionType: 1 };
    expect((await admin.describeAcls(any)).resources[0].acls).toHaveLength(2);
    expect((await admin.deleteAcls({ filters: [any] })).filterResponses[0].matchingAcls).toHaveLength(2);
    expect([...access.rules()]).toEqual([]);
    await expect(topicsOf({ ...alice('plain', 'bob'), username: 'bob' })).rejects.toThrow();
  });
});

describe('accepted settings are read back unchanged', () => {
  async function asAdmin() {
    const { access, port } = await brokerWithUsers();
    await access.setUser('alice', { password: 'pencil', role: 'admin' });
    const client = await loggedIn(port);
    return async (apiKey, version, request) => {
      client.send(apiKey, version, request);
      return decodeResponse(await client.frame(), apiKey, version);
    };
  }

  test('ACLs of each resource, operation, pattern, host and permission', async () => {
    const call = await asAdmin();
    const [LITERAL, PREFIXED] = [3, 4];
    const base = {
      resourceType: 2,
      resourceName: 'orders',
      resourcePatternType: LITERAL,
      principal: 'User:bob',
      host: '*',
      operation: 3,
      permissionType: 3,
    };
    const creations = [
      ...[2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12].map((operation) => ({ operation })),
      ...[2, 3, 5].flatMap((resourceType) => [
        { resourceType, resourcePatternType: PREFIXED },
        { resourceType, resourceName: '*' },
      ]),
      { resourceType: 4, resourceName: 'kafka-cluster' },
      ...['10.0.0.1', '0:0:0:0:0:0:0:1'].map((host) => ({ host, permissionType: 2 })),
      ...['User:*', 'User:Example, Inc.'].map((principal) => ({ principal })),
    ].map((differences) => ({ ...base, ...differences }));
    expect((await call(30, 1, { creations })).results).toMatchObject(creations.map(() => ({ errorCode: 0 })));
    const { resources } = await call(29, 1, {
      resourceTypeFilter: 1,
      patternTypeFilter: 1,
      operation: 1,
      permissionType: 1,
      resourceNameFilter: null,
      principalFilter: null,
      hostFilter: null,
    });
    const described = resources.flatMap(({ acls, patternType, ...resource }) =>
      acls.map((acl) => ({ ...resource, resourcePatternType: patternType, ...acl })),
    );
    expect(new Set(described)).toEqual(new Set(creations));
  });

  test('quotas for a user, a client id, both, and their defaults, with each key set separately', async () => {
    const call = await asAdmin();
    const [users, clients] = ['user', 'client-id'].map((entityType) =>
      ['bob', null].map((entityName) => ({ entityType, entityName })),
    );
    const pairs = users.flatMap((user) => clients.map((client) => [user, client]));
    const wanted = [...[...users, ...clients].map((part) => [part]), ...pairs].map((entity, i) => ({
      entity,
      values: [
        { key: 'producer_byte_rate', value: 4_000_000 + i },
        { key: 'consumer_byte_rate', value: 5_000_000 + i },
      ],
    }));
    const entries = wanted.flatMap(({ entity, values }) =>
      values.map((op) => ({ entity, ops: [{ ...op, remove: false }] })),
    );
    await call(49, 0, { entries, validateOnly: false });
    expect(new Set((await call(48, 0, { components: [], strict: false })).entries)).toEqual(new Set(wanted));
  });
});

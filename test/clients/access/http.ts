import { text } from 'node:stream/consumers';
import { eventually } from '../../support/wait.ts';
import { managementRows } from './http-amqp.ts';
import { connectHttp, route } from './http-client.ts';
import { prepareRegistry, registryRows } from './http-registry.ts';
import { prepareTables, tableRows } from './http-tables.ts';
import { commitOffset } from './kafka.ts';
import { retain } from './mqtt.ts';
import { createTopic, delayed, isCreated, isDeleted, isWritten, longPoll, mustShow, Refused } from './row.ts';

const topic = (a) => a.topic;
const group = (a) => a.group;
const records = (a) => ({ records: [{ value: a.id }] });
const ruleOf = (a) => ({ effect: 'allow', user: a.id, operations: ['read'], resource: 'topic', name: 'other' });
const hasRule = (a) => a.shows(`rules/explain?user=${a.id}&name=other`, '"effect"');
const createQueue = (a) => a.createQueue();
const [DESCRIBE, ALTER] = [['describe cluster'], ['alter cluster']];
const CONSUME = ['read topic', 'read group'];

const node = [
  route('GET /api/v1/cluster/summary', DESCRIBE),
  ...['/', '/status.json', '/metrics', '/api/v1/bridges', '/api/v1/permissions'].map((path) =>
    route(`GET ${path}`, DESCRIBE),
  ),
  ...['clients', 'sessions', 'clock', 'cluster', 'cluster/rules', 'topic-settings', 'usage', 'engines', 'archive'].map(
    (path) => route(`GET /api/v1/${path}`, DESCRIBE),
  ),
  {
    way: 'GET /api/v1/events',
    needs: DESCRIBE,
    async start({ client }) {
      const events = await client.open('GET', '/api/v1/events');
      return async (attempt) => {
        if (!attempt.isRevoked)
          return mustShow(`${(await events[Symbol.asyncIterator]().next()).value}`, 'event: status');
        await text(events);
        throw new Refused();
      };
    },
  },
  route('POST /api/v1/clients/disconnect', ALTER, {
    body: (a) => ({ clientId: a.id }),
    audit: 'POST /api/v1/clients/disconnect',
  }),
  route('DELETE /api/v1/clients/{id}', ALTER, { params: (a) => a.id, audit: 'DELETE /api/v1/clients/i' }),
  route('GET /api/v1/sessions/{id}', DESCRIBE, { params: (a) => a.id, status: 404 }),
  route('POST /api/v1/sessions/delete', ALTER, { body: (a) => ({ clientIds: [a.id] }), audit: 'sessions/delete' }),
  route('GET /api/v1/retained', ['read mqtt-topic'], {
    prepare: retain,
    query: (a) => `?filter=m/${a.id}`,
    shows: (a) => a.id,
  }),
  route('GET /api/v1/retained/levels', ['read mqtt-topic'], {
    prepare: retain,
    query: '?prefix=m/&limit=1000',
    shows: (a) => a.id,
  }),
  route('GET /api/v1/retained/tree', ['read mqtt-topic'], {
    prepare: retain,
    query: '?prefix=m/&limit=1000',
    shows: (a) => a.id,
  }),
  route('GET /api/v1/retained/message', ['read mqtt-topic'], { prepare: retain, query: (a) => `?name=m/${a.id}` }),
  route('POST /api/v1/retained/delete', ['delete mqtt-topic'], {
    prepare: retain,
    body: (a) => ({ filter: `m/${a.id}` }),
    effect: async (a) => !(await a.shows(`retained?filter=m/${a.id}`, a.id)),
    audit: 'retained/delete',
  }),
  route('POST /api/v1/clock/accept', ALTER, { audit: 'clock/accept' }),
  route('POST /api/v1/cluster/nodes/{id}/drain', ALTER, { params: 3, body: { force: true }, audit: 'nodes/3/drain' }),
  route('DELETE /api/v1/cluster/nodes/{id}/drain', ALTER, { params: 1, audit: 'nodes/1/drain' }),
  route('POST /api/v1/cluster/nodes/{id}/remove', ALTER, { params: 3, body: { machineIsOff: true }, status: 400 }),
  route('POST /api/v1/cluster/nodes/{id}/confirm', ALTER, { params: 3, status: 400 }),
  route('POST /api/v1/cluster/move', ALTER, { body: { topic: 't-shared', shard: 0, to: 1 }, audit: '"to":1' }),
  route('POST /api/v1/cluster/balance', ALTER, { audit: 'balance' }),
  route('POST /api/v1/cluster/rules/apply', ALTER, { audit: 'rules/apply' }),
  route('POST /api/v1/cluster/leader', ALTER, { body: { to: 9 }, status: 400 }),
  route('GET /api/v1/added-engines', ALTER),
  route('POST /api/v1/added-engines', ALTER, { body: { name: 'cold', use: 's3' }, status: 400 }),
  route('PATCH /api/v1/added-engines/{name}', ALTER, { params: 'local', body: { settings: {} }, status: 400 }),
  route('DELETE /api/v1/added-engines/{name}', ALTER, { params: 'local', status: 400 }),
  route('PUT /api/v1/default-engine', ALTER, { body: { instance: 'nowhere' }, status: 400 }),
  route('GET /api/v1/mirror', DESCRIBE),
  route('POST /api/v1/mirror/promote', [...ALTER, 'alter topic'], {
    body: (a) => ({ topics: [a.topic] }),
    status: 400,
  }),
  route('POST /api/v1/mirror/promote/check', [...ALTER, 'alter topic'], {
    body: (a) => ({ topics: [a.topic] }),
    status: 400,
  }),
  route('POST /api/v1/mirror/verify', [...ALTER, 'read topic'], { body: (a) => ({ topics: [a.topic] }), status: 400 }),
  route('POST /api/v1/mirror/topics/{name}/copy-late', [...ALTER, 'write topic'], { params: topic, status: 400 }),
  route('POST /api/v1/mirror/topics/{name}/resume', [...ALTER, 'alter topic'], { params: topic, status: 400 }),
  route('POST /api/v1/mirror/topics/{name}/verify', [...ALTER, 'read topic'], { params: topic, status: 400 }),
  route('POST /api/v1/snapshots', ALTER, { status: 400 }),
  route('GET /api/v1/deleted-topics', ALTER, { status: 400 }),
  route('POST /api/v1/topic-restores', [...ALTER, 'create topic'], { body: ({ topic }) => ({ topic }), status: 400 }),
  route('GET /api/v1/topic-restores/{name}', ALTER, { params: topic, status: 404 }),
];

const access = [
  ...['users', 'rules', 'quotas'].map((path) => route(`GET /api/v1/${path}`, ALTER)),
  route('GET /api/v1/rules/explain', ALTER, { query: '?name=other' }),
  route('PUT /api/v1/users/{name}', ALTER, {
    params: (a) => a.id,
    body: { role: 'read', password: 'secret-of-another' },
    audit: '"role":"read"',
    effect: (a) => a.shows('users', a.id),
  }),
  route('DELETE /api/v1/users/{name}', ALTER, {
    params: (a) => a.id,
    audit: 'DELETE /api/v1/users/i',
    prepare: (a) => a.site.api('PUT', `users/${a.id}`, { role: 'none' }),
    effect: async (a) => !(await a.shows('users', a.id)),
  }),
  route('POST /api/v1/rules', ALTER, { body: ruleOf, effect: hasRule, audit: '"name":"other"' }),
  route('DELETE /api/v1/rules', ALTER, {
    body: ruleOf,
    audit: '"name":"other"',
    prepare: (a) => a.site.api('POST', 'rules', ruleOf(a)),
    effect: async (a) => !(await hasRule(a)),
  }),
  route('POST /api/v1/access/import', ALTER, {
    body: (a) => ({ users: [{ name: a.id, role: 'none', password: 'secret-of-another' }] }),
    audit: 'import the user',
    effect: (a) => a.shows('users', a.id),
  }),
  route('POST /api/v1/access/import, validating', ALTER, {
    body: (a) => ({ users: [{ name: a.id, role: 'none' }], validateOnly: true }),
  }),
  route('PUT /api/v1/quotas', ALTER, {
    body: (a) => ({ user: a.id, bytesIn: 1000 }),
    audit: '"bytesIn":1000',
    effect: (a) => a.shows('quotas', a.id),
  }),
];

const topics = [
  route('GET /api/v1/topics', ['describe topic t-shared'], { shows: topic }),
  route('GET /api/v1/topics/{name}', ['describe topic'], { params: topic }),
  route('GET /api/v1/topics/{name}/layout', ['describe topic'], { params: topic }),
  route('GET /api/v1/topics/{name}/cost', ['describe topic'], { params: topic }),
  route('GET /api/v1/topics/{name}/cost, of other settings', ['describe topic'], {
    params: topic,
    query: `?load=1000&settings=${encodeURIComponent('{"retention":{"ms":1000}}')}`,
  }),
  route('GET /api/v1/archive, of a topic', ['describe topic'], { query: '?topic=t-shared' }),
  route('POST /api/v1/topics', ['create topic'], {
    body: (a) => ({ name: a.newTopic }),
    effect: isCreated,
    audit: 't-new-',
  }),
  route('POST /api/v1/topics, validating', ['create topic'], {
    body: (a) => ({ name: a.newTopic, validateOnly: true }),
  }),
  route('PATCH /api/v1/topics/{name}', ['alter topic'], {
    prepare: createTopic,
    params: topic,
    body: { settings: { maxMessageBytes: 54_321 } },
    audit: '54321',
    effect: (a) => a.shows(`topics/${a.topic}`, '"maxMessageBytes":54321'),
  }),
  route('PATCH /api/v1/topics/{name}, validating', ['alter topic'], {
    params: topic,
    body: { settings: { shards: 2 }, validateOnly: true },
  }),
  route('POST /api/v1/topics/{name}/effects', ['delete topic'], { params: topic, body: {} }),
  route('POST /api/v1/topics/{name}/effects, of a change', ['alter topic'], {
    params: topic,
    body: { settings: { retention: { ms: 1000 } } },
  }),
  route('POST /api/v1/topics/{name}/recover', ['alter topic'], {
    params: topic,
    body: { acceptLoss: true },
    audit: 'recover',
  }),
  route('DELETE /api/v1/topics/{name}', ['delete topic'], {
    prepare: createTopic,
    params: topic,
    effect: isDeleted,
    audit: 'DELETE',
  }),
];

const reading = [
  route('GET /api/v1/topics/{name}/records', ['read topic'], { params: topic, shows: 'shared' }),
  route('GET /api/v1/topics/{name}/records, internal', ['read topic __later'], {
    given: ['read topic *'],
    params: '__later',
    query: '?limit=1',
  }),
  route('GET /api/v1/topics/{name}/search', ['read topic'], { params: topic, shows: 'shared' }),
  route('GET /api/v1/topics/{name}/value', ['read topic'], { params: topic, query: '?offset=0', shows: 'shared' }),
  route('GET /api/v1/topics/{name}/newest', ['read topic'], { params: 't-compact', query: '?key=k', shows: 'newest' }),
  {
    way: 'GET /api/v1/topics/{name}/records, following',
    needs: ['read topic'],
    prepare: createTopic,
    async start({ client, topic }) {
      const lines = await client.open('GET', `/api/v1/topics/${topic}/records?follow&limit=1`);
      return async (a) => {
        await a.write();
        mustShow(await text(lines), `"${a.id}"`);
      };
    },
  },
];

const writing = [
  route('POST /api/v1/topics/{name}/records', ['write topic'], {
    params: (a) => a.sink,
    body: records,
    effect: isWritten,
  }),
  route('POST /api/v1/topics/{name}/records, to a new topic', ['create topic', 'write topic'], {
    params: (a) => a.newTopic,
    body: records,
    effect: isCreated,
    audit: 't-new-',
  }),
  {
    way: 'POST /api/v1/topics/{name}/later',
    needs: ['write topic'],
    ...delayed((a, seconds) =>
      a.client.ask('POST', `/api/v1/topics/${a.topic}/later`, { delay: `${seconds}s`, ...records(a) }),
    ),
  },
  route('POST /api/v1/topics/{name}/later, to a new topic', ['create topic', 'write topic'], {
    params: (a) => a.newTopic,
    body: (a) => ({ delay: '1d', ...records(a) }),
    effect: isCreated,
    audit: 't-new-',
  }),
  route('GET /api/v1/later', ['read topic'], { query: '?cron', shows: 't-sink' }),
  route('DELETE /api/v1/topics/{name}/later/{id}', ['delete topic'], {
    given: ['write topic'],
    params: (a) => [a.sink, a.messageId],
    audit: '/later/',
    async prepare(a) {
      a.messageId = (
        await a.site.api('POST', `topics/${a.sink}/later`, { delay: '1d', ...records(a) })
      ).scheduled[0].id;
    },
  }),
];

const groups = [
  route('GET /api/v1/groups', ['describe group'], { shows: 'g-shared' }),
  route('GET /api/v1/groups/{name}', ['describe group'], { params: 'g-shared' }),
  route('POST /api/v1/groups/{name}/reset', ['alter group', 'describe topic'], {
    prepare: commitOffset,
    params: group,
    body: { topic: 't-shared', to: 'latest' },
    audit: '"to":"latest"',
    effect: (a) => a.shows(`groups/${a.group}`, '"offset":1'),
  }),
  route('POST /api/v1/groups/{name}/reset, validating', ['alter group', 'describe topic'], {
    params: 'g-shared',
    body: { topic: 't-shared', to: 'latest', validateOnly: true },
  }),
  route('DELETE /api/v1/groups/{name}', ['delete group'], {
    prepare: commitOffset,
    params: group,
    audit: 'DELETE',
    effect: async (a) => !(await a.exists(`groups/${a.group}`)),
  }),
];

const queues = [
  route('GET /api/v1/backlogs', ['describe group'], { query: '?search=g-queue', shows: 'g-queue' }),
  route('GET /api/v1/backlogs, of AMQP', ['describe topic t-queue'], { query: '?search=t-queue', shows: 't-queue' }),
  route('GET /api/v1/backlogs/queue', ['describe group'], { query: '?kind=share&name=g-queue', refusals: [404] }),
  route('GET /api/v1/backlogs/messages', CONSUME, { query: '?kind=share&name=g-queue', refusals: [404] }),
  route('POST /api/v1/backlogs/purge', ['read topic'], {
    body: { kind: 'amqp', name: 't-empty' },
    refusals: [404],
    audit: 't-empty',
  }),
  route('GET /api/v1/queues', ['describe group'], { shows: 'g-queue' }),
  route('GET /api/v1/queues/{name}', ['describe group'], { params: 'g-queue' }),
  route('PATCH /api/v1/queues/{name}', ['alter-configs group'], {
    params: group,
    body: { maxDeliveries: 7 },
    audit: '"maxDeliveries":7',
    effect: (a) => a.exists(`queues/${a.group}`),
  }),
  route('PATCH /api/v1/queues/{name}, hold', ['alter-configs group', 'alter cluster'], {
    params: group,
    body: { hold: true },
    audit: '"hold":true',
    effect: (a) => a.exists(`queues/${a.group}`),
  }),
  route('DELETE /api/v1/queues/{name}', ['delete group'], {
    prepare: createQueue,
    params: group,
    audit: 'DELETE',
    effect: async (a) => !(await a.exists(`queues/${a.group}`)),
  }),
  route('POST /api/v1/queues/{name}/reset', CONSUME, {
    prepare: createQueue,
    params: group,
    body: { topic: 't-shared', to: 'latest' },
    audit: '"to":"latest"',
  }),
  route('POST /api/v1/queues/{name}/settle', CONSUME, {
    params: group,
    body: (a) => ({ receipts: [a.receipt] }),
    shows: '"notHeld":[]',
    async prepare(a) {
      await a.createQueue();
      a.receipt = await a.receive();
    },
  }),
  {
    way: 'POST /api/v1/queues/{name}/receive',
    needs: CONSUME,
    prepare: (a) => Promise.all([a.createTopic(), a.createQueue()]),
    start: ({ client, group, topic }) =>
      longPoll(() => client.ask('POST', `/api/v1/queues/${group}/receive`, { topic, waitMs: 20_000 })),
  },
];

/**
 * Writes the attempt's record and rejects it from a queue. It becomes a dead letter if the topic's dead-letter route
 * works.
 */
async function reject(a) {
  await Promise.all([a.write(), a.createQueue()]);
  await a.site.api('POST', `queues/${a.group}/settle`, { receipts: [await a.receive()], outcome: 'reject' });
}

/** Sets `a.letter` to the id of a new dead letter of `t-failing`. */
async function claimDeadLetter(a) {
  const { letters } = await a.site.api('GET', 'dead-letters/d-letters?limit=1000');
  a.letter = letters.find(({ id }) => !claimedDeadLetters.has(id)).id;
  claimedDeadLetters.add(a.letter);
}

const claimedDeadLetters = new Set(['0:0']);
const DEAD_LETTER_COUNT = 30;
const DEAD_LETTER_PERMISSIONS = ['write topic d-*', 'read topic d-*'];
const deadLetterAction = {
  prepare: claimDeadLetter,
  params: 'd-letters',
  body: (a) => ({ ids: [a.letter] }),
  audit: '"ids":["0:',
  effect: async (a) => !(await a.exists(`dead-letters/d-letters/${a.letter}`)),
};

const deadLetters = [
  route('GET /api/v1/dead-letters', ['describe topic'], { shows: 't-failing' }),
  route('GET /api/v1/dead-letters/{name}', ['read topic d-*'], { params: 'd-letters' }),
  route('GET /api/v1/dead-letters/{name}/{id}', ['read topic d-*'], { params: ['d-letters', '0:0'] }),
  route('POST /api/v1/dead-letters/{name}/retry', ['write topic', ...DEAD_LETTER_PERMISSIONS], deadLetterAction),
  route('POST /api/v1/dead-letters/{name}/drop', DEAD_LETTER_PERMISSIONS, deadLetterAction),
  route('POST /api/v1/topics, with a new dead-letter topic', ['write topic d-*', 'create topic d-*'], {
    given: ['create topic'],
    effect: isCreated,
    audit: 'deadLetterTopic',
    body: (a) => ({ name: a.newTopic, settings: { deadLetterTopic: 'd-new' } }),
  }),
  {
    way: 'PATCH /api/v1/topics/{name}, a dead-letter route',
    needs: ['write topic d-*'],
    given: ['alter topic'],
    survivesPassword: true,
    audit: 'deadLetterTopic',
    prepare: (a) => Promise.all([a.createTopic(), a.site.createTopic(`d-${a.id}`)]),
    async start({ client, topic, id }) {
      const target = `d-${id}`;
      await client.ask('PATCH', `/api/v1/topics/${topic}`, { settings: { deadLetterTopic: target } });
      return async (a) => {
        await reject(a);
        const refusal = new RegExp(`"allowed":false,"user":"${a.login.user}".*${target}`);
        await a.expectDeadLetterIn(target, async () => refusal.test(await a.site.auditText()));
      };
    },
  },
];

export const http = {
  name: 'HTTP',
  connect: connectHttp,
  rows: [
    node,
    access,
    topics,
    reading,
    writing,
    groups,
    queues,
    deadLetters,
    registryRows,
    tableRows,
    managementRows,
  ].flat(),
  exempt: {
    'public: they expose no user data': ['GET /livez', 'GET /readyz', 'GET /readyz/node', 'GET /dashboard/{file}'],
    'any user may ask what the node is, and who they are': [
      'GET /schemas/types',
      'GET /contexts',
      'GET /v1/metadata/id',
      'GET /mode',
      'GET /iceberg/v1/config',
      'GET /iceberg/v1/namespaces',
      'GET /iceberg/v1/namespaces/{namespace}',
      'GET /api/whoami',
      'GET /api/feature-flags',
      'GET /api/cluster-name',
      'GET /api/healthchecks/node',
      ...[
        'alarms',
        'local-alarms',
        'virtual-hosts',
        'ready-to-serve-clients',
        'node-is-quorum-critical',
        'port-listener/{port}',
        'certificate-expiration/{within}/{unit}',
        'protocol-listener/{protocol}',
      ].map((check) => `GET /api/health/checks/${check}`),
    ],
  },
  async registered(site) {
    const { paths } = await site.api('GET', '/openapi.json');
    return Object.entries(paths).flatMap(([path, { parameters: _, ...methods }]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
    );
  },
  async prepare(site) {
    await prepareRegistry(site);
    await prepareTables(site);
    await site.createTopic('t-compact', { cleanup: 'compact' });
    await site.api('POST', 'topics/t-compact/records', { records: [{ key: 'k', value: 'newest' }] });
    await site.api('POST', 'topics/t-sink/later', { cron: '0 0 29 2 *', records: [{ value: 'rare' }] });
    await site.createTopic('t-failing', { deadLetterTopic: 'd-letters' });
    await site.api('POST', 'topics/t-failing/records', {
      records: Array(DEAD_LETTER_COUNT).fill({ value: 'failing' }),
    });
    await site.api('PATCH', 'queues/g-queue', { from: 'earliest' });
    const { messages } = await site.api('POST', 'queues/g-queue/receive', {
      topic: 't-failing',
      max: DEAD_LETTER_COUNT,
      waitMs: 15_000,
    });
    await site.api('POST', 'queues/g-queue/settle', {
      receipts: messages.map(({ receipt }) => receipt),
      outcome: 'reject',
    });
    await eventually(
      () => site.api('GET', 'dead-letters/d-letters'),
      ({ letters }) => letters.length === DEAD_LETTER_COUNT,
    );
  },
};

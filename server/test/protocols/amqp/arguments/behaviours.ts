/** Rows that show an effect: `[names, case, check]`. Those in `SHARED` also pass on RabbitMQ 4.2. */
import { expect } from 'vitest';
import { drainQueue } from '../clients.ts';
import { poll, QUORUM, STREAM, TYPES } from './host.ts';

const TO_DEAD = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'dead' };
const ONE = { 'max-length': 1 };
const BOTH = ['classic', 'quorum'];
const OPERATOR_KEYS = ['message-ttl', 'expires', 'max-length', 'max-length-bytes', 'delivery-limit', 'overflow'];

const asArguments = (keys) => Object.fromEntries(Object.entries(keys).map(([key, value]) => [`x-${key}`, value]));
const settingsOf = (h) => h.node.storage.topic(`amqp-${h.vhost}.q`).settings;
const policyOf = (h, path = 'queues/~/q') => poll(async () => (await h.api(`GET ${path}`)).policy);
const keeps = (sent, kept, queue) => async (h) => {
  await h.send(sent);
  await h.holds(kept, queue);
};
const rejects = (requeue) => async (h) => {
  await h.send('a');
  h.channel.reject(await h.channel.get('q'), requeue);
  await h.holds('a', 'dead');
};
// RabbitMQ's quorum queues accept a message or two beyond their limit
const refusesSome = async (h) => expect(await h.send('abcde')).toMatch(/^ab?c?$/);
const timesOut = async (h, table) => {
  await h.consume(table);
  await h.send('a');
  expect(await h.channel.failed).toContain('timed out');
};

/** One row for each queue type and each way to set `keys`. `others` are always arguments. */
function setting(keys, types, others, check) {
  const names = Object.keys(keys);
  const ways = ['argument', 'policy', ...(OPERATOR_KEYS.includes(names[0]) ? ['operatorPolicy'] : [])];
  return types.flatMap((type) =>
    ways.map((way) => [
      names.map((name) => (way === 'argument' ? `x-${name}` : name)).join(' '),
      `${Object.values(keys).at(-1)}, ${type}, ${way}`,
      async (h) => {
        if ('dead-letter-exchange' in { ...keys, ...others }) await h.declare({}, 'dead');
        if (way !== 'argument') await h[way](keys);
        await h.declare({ ...TYPES[type], ...asArguments({ ...others, ...(way === 'argument' && keys) }) });
        await check(h);
      },
    ]),
  );
}

function precedence(name, what, type, { declared = {}, policy, operator }, check) {
  const run = async (h) => {
    if (policy) await h.policy(policy);
    if (operator) await h.operatorPolicy(operator);
    await h.declare({}, 'dead');
    await h.declare({ ...TYPES[type], ...asArguments(declared) });
    await check(h);
  };
  return [name, `${type}: ${what}`, run];
}

async function bind(h, type, table, key = '', bindingTable = {}, queue = 'q') {
  await h.channel.assertExchange('x', type, { arguments: table });
  await h.declare({}, queue);
  await h.channel.bindQueue(queue, 'x', key, bindingTable);
}

const OVERFLOWS = { declared: { ...ONE, overflow: 'drop-head' }, policy: { overflow: 'reject-publish' } };

// biome-ignore format: a table
export const SHARED = [
  ...setting({ 'message-ttl': 1 }, BOTH, TO_DEAD, keeps('a', 'a', 'dead')),
  ...setting({ 'max-length': 2 }, BOTH, {}, keeps('abc', 'bc')),
  ...setting({ 'max-length-bytes': 2 }, BOTH, {}, keeps('abc', 'bc')),
  ...setting({ overflow: 'reject-publish' }, BOTH, ONE, refusesSome),
  ...setting({ overflow: 'reject-publish-dlx' }, ['classic'], { ...ONE, ...TO_DEAD }, keeps('ab', 'b', 'dead')),
  ...setting(TO_DEAD, BOTH, {}, rejects(false)),
  ...setting({ 'delivery-limit': 0 }, ['quorum'], TO_DEAD, rejects(true)),
  // unroutable, and in a cycle
  ...['missing', 'q'].flatMap((key) =>
    setting({ 'dead-letter-strategy': 'at-least-once' }, ['quorum'], { ...TO_DEAD, 'dead-letter-routing-key': key, overflow: 'reject-publish', 'max-length': 2, 'message-ttl': 0 }, async (h) => {
      await h.send('ab');
      await poll(() => h.api('GET queues/~/q')).toMatchObject({ messages: 2, messages_ready: 0, messages_dlx: 2 });
      expect(await h.channel.purgeQueue('q')).toEqual({ messageCount: 0 });
      // RabbitMQ accepts one message above the limit
      expect(await h.send('cde')).toMatch(/^c?$/);
    })),
  ...BOTH.flatMap((type) => [
    ...['argument', 'policy', 'operatorPolicy'].map((way) => [way === 'argument' ? 'x-expires' : 'expires', `${type}, ${way}`, async (h) => {
      // unlike queue.declare, this request does not need the queue to outlive it
      await h.api('PUT queues/~/q', { durable: true, arguments: { ...TYPES[type], ...(way === 'argument' && { 'x-expires': 50 }) } });
      if (way !== 'argument') await h[way]({ expires: 1 });
      await poll(() => h.api('GET queues/~')).toEqual([]);
    }]),
    precedence('max-length', 'a lower argument wins', type, { declared: ONE, policy: { 'max-length': 2 } }, keeps('abc', 'c')),
    precedence('max-length', 'a lower policy wins', type, { declared: { 'max-length': 2 }, policy: ONE, operator: { 'max-length': 3 } }, keeps('abc', 'c')),
    precedence('dead-letter-routing-key', 'the argument wins', type, { declared: TO_DEAD, policy: { ...TO_DEAD, 'dead-letter-routing-key': 'no' } }, rejects(false)),
    precedence('overflow', 'an operator policy wins over a policy', type, { policy: { ...ONE, overflow: 'drop-head' }, operator: OVERFLOWS.policy }, refusesSome),
    ...[['x-single-active-consumer', { 'x-single-active-consumer': true }, {}, ['ab', '']], ['x-priority', {}, { 'x-priority': 1 }, ['', 'ab']]]
      .map(([name, ofQueue, ofSecond, expected]) => [name, type, async (h) => {
        await h.declare({ ...TYPES[type], ...ofQueue });
        const consumers = [await h.consume(), await h.consume(ofSecond)];
        await h.send('ab');
        await poll(() => consumers.map((received) => received())).toEqual(expected);
      }]),
    precedence('expiration', 'is lower than the TTL', type, { declared: { ...TO_DEAD, 'message-ttl': 1e8 } }, async (h) => {
      await h.send('a', { expiration: 1 });
      await h.holds('a', 'dead');
    }),
  ]),
  precedence('overflow', 'the argument wins', 'classic', OVERFLOWS, keeps('abc', 'c')),
  precedence('overflow', 'the policy wins', 'quorum', OVERFLOWS, refusesSome),
  precedence('delivery-limit', 'any limit wins over -1', 'quorum', { declared: { ...TO_DEAD, 'delivery-limit': -1 }, policy: { 'delivery-limit': 0 } }, rejects(true)),
  ['x-max-priority priority', 'classic', async (h) => {
    await h.declare({ 'x-max-priority': 2 });
    for (const priority of [0, 2, 9, 1]) await h.send(`${priority}`, { priority });
    await h.holds('2910');
  }],
  ...[['first', 'abc'], [1, 'bc'], ['last', 'bc'], ['next', 'c'], ['1h', 'abc'], [{ '!': 'timestamp', value: 1 }, 'abc']]
    .map(([offset, expected]) => ['x-queue-type x-stream-offset', JSON.stringify(offset), async (h) => {
      await h.declare(STREAM);
      await h.send('ab');
      const received = await h.consume({ 'x-stream-offset': offset });
      await h.send('c');
      await poll(received).toBe(expected);
    }]),
  ...Object.entries({
    classic: { 'x-delivery-limit': 1, 'x-max-age': '1h', 'x-stream-max-segment-size-bytes': 1e7 },
    quorum: { 'x-max-priority': 1, 'x-queue-mode': 'lazy', 'x-max-age': '1h' },
    stream: { 'x-message-ttl': 1, 'x-expires': 1, 'x-max-length': 1, 'x-overflow': 'drop-head', 'x-dead-letter-exchange': '', 'x-single-active-consumer': true },
  }).flatMap(([type, table]) => Object.entries(table).map(([name, value]) =>
    [name, `${type}: refused`, (h) => expect(h.declare({ ...TYPES[type], [name]: value })).rejects.toThrow(`invalid arg '${name}'`)])),

  // which policy applies
  ...[
    ...Object.entries({ all: 'classic quorum stream exchange', queues: 'classic quorum stream', exchanges: 'exchange', classic_queues: 'classic', quorum_queues: 'quorum', streams: 'stream' })
      .map(([value, targets]) => [`apply-to ${value}`, { 'max-length-bytes': 1e9 }, value, targets]),
    ...[
      ['queue-version', 2, 'classic quorum stream'], ['stream-filter-size-bytes', 32, 'classic quorum stream'], ['queue-leader-locator', 'balanced', 'classic quorum stream'],
      ['queue-mode', 'lazy', 'classic'], ['target-group-size', 3, 'quorum'], ['delivery-limit', 1, 'quorum'], ['max-length', 1, 'classic quorum'], ['max-age', '1h', 'stream'],
    ].map(([key, value, targets]) => [key, { [key]: value }, 'queues', targets]),
  ].map(([names, definition, applyTo, targets]) => [names, `selects ${targets}`, async (h) => {
    await h.policy({ 'max-length-bytes': 2e9 }, { name: 'lower' });
    await h.policy(definition, { 'apply-to': applyTo, priority: 1 });
    await h.channel.assertExchange('q', 'direct');
    for (const [type, table] of Object.entries(TYPES)) await h.declare(table, `q-${type}`);
    for (const type of [...Object.keys(TYPES), 'exchange'])
      await policyOf(h, type === 'exchange' ? 'exchanges/~/q' : `queues/~/q-${type}`).toBe(targets.includes(type) ? 'p' : 'lower');
  }]),

  // exchanges and bindings
  ...[['policy', 'x', undefined], ['the argument wins', 'other', 'x']].map(([what, ofPolicy, alternateExchange]) => ['alternate-exchange', what, async (h) => {
    await bind(h, 'fanout');
    await h.policy({ 'alternate-exchange': ofPolicy });
    await h.channel.assertExchange('q', 'direct', { alternateExchange });
    await h.send('a', {}, 'q');
    await h.holds('a');
  }]),
  ...[['hash-header', 'id'], ['hash-property', 'message_id']].map(([name, value]) => [name, 'replaces the routing key', async (h) => {
    for (const queue of 'qr') await bind(h, 'x-consistent-hash', { [name]: value }, '1', {}, queue);
    for (const key of 'abcdefgh') await h.send(key, { messageId: '1', headers: { id: '1' } }, 'x', key);
    expect([(await drainQueue(h.channel, 'q')).length, (await drainQueue(h.channel, 'r')).length].sort()).toEqual([0, 8]);
  }]),
  ...Object.entries({ all: '12', any: '012', 'all-with-x': '2', 'any-with-x': '0123' }).map(([mode, expected]) => ['x-match', mode, async (h) => {
    await bind(h, 'headers', {}, '', { 'x-match': mode, a: 1, b: 1, 'x-c': 1 });
    for (const [at, headers] of [{ a: 1 }, { a: 1, b: 1 }, { a: 1, b: 1, 'x-c': 1 }, { 'x-c': 1 }].entries()) await h.send(`${at}`, { headers }, 'x');
    await h.holds(expected);
  }]),

  // messages
  ['user_id', 'must be the user', async (h) => {
    await h.declare();
    expect(await h.send('a', { userId: h.user })).toBe('a');
    await h.send('b', { userId: 'other' });
    expect(await h.channel.failed).toContain('user_id');
  }],
  ['reply_to', 'direct reply-to', async (h) => {
    const { promise, resolve } = Promise.withResolvers();
    await h.declare();
    await h.channel.consume('amq.rabbitmq.reply-to', resolve, { noAck: true });
    await h.send('a', { replyTo: 'amq.rabbitmq.reply-to' });
    await h.send('b', {}, '', (await h.channel.get('q')).properties.replyTo);
    expect(`${(await promise).content}`).toBe('b');
  }],
  ['x-delivery-count', 'quorum', async (h) => {
    await h.declare(QUORUM);
    await h.send('a');
    h.channel.reject(await h.channel.get('q'), true);
    await poll(async () => (await h.channel.get('q')).properties.headers['x-delivery-count']).toBe(1);
  }],
  ...['CC', 'BCC'].flatMap((header) => Object.entries({ classic: {}, quorum: { arguments: QUORUM }, exclusive: { exclusive: true } }).map(([type, options]) =>
    [`${header} x-death`, `${type}: routes a message and its dead letter`, async (h) => {
      await bind(h, 'direct', {}, 'q', {}, 'dead');
      await h.channel.assertQueue('q', { ...options, deadLetterExchange: 'x' });
      await h.send('a', { [header]: ['q'] }, '', 'nobody');
      const message = await h.channel.get('q');
      expect([message.fields.routingKey, message.properties.headers]).toEqual(['nobody', expect.not.objectContaining({ BCC: ['q'] })]);
      h.channel.reject(message, false);
      await poll(async () => (await h.channel.get('dead')).properties?.headers['x-death'][0]['routing-keys']).toEqual(header === 'CC' ? ['nobody', 'q'] : ['nobody']);
    }])),

  // definitions
  ['vhosts description tags default_queue_type', 'imported', async (h) => {
    const metadata = { description: 'd', tags: ['t'], default_queue_type: 'quorum' };
    expect(await h.import({ vhosts: { limits: [], metadata } })).toBe('');
    await h.declare();
    await h.declare(QUORUM);
    expect(await h.api('GET vhosts/~')).toMatchObject(metadata);
  }],
  ['exchanges queues bindings policies', 'each field is imported and exported', async (h) => {
    const file = {
      exchanges: { name: 'x', type: 'topic', durable: true, auto_delete: true, internal: true, arguments: { own: 1 } },
      queues: { name: 'q', durable: true, auto_delete: true, arguments: { 'x-max-length': 1, own: 2 } },
      bindings: { source: 'x', destination: 'q', destination_type: 'queue', routing_key: 'k', arguments: { own: 3 } },
      policies: { name: 'p', pattern: '^q', 'apply-to': 'queues', priority: 3, definition: ONE },
    };
    expect(await h.import(file)).toBe('');
    const exported = await h.api('GET definitions/~');
    for (const [section, item] of Object.entries(file)) expect(exported[section]).toMatchObject([item]);
  }],
  ['parameters operator_policy', 'imported', async (h) => {
    const value = { pattern: '', 'apply-to': 'queues', priority: 0, definition: ONE };
    expect(await h.import({ parameters: { component: 'operator_policy', name: 'o', value }, queues: { name: 'q' } })).toBe('');
    await keeps('ab', 'b')(h);
  }],
];

/** On RabbitMQ these take minutes, need a plug-in, or differ as the manual says. */
// biome-ignore format: a table
export const OWN = [
  ...setting({ 'max-age': '1h' }, ['stream'], {}, (h) => expect(settingsOf(h).retention.ms).toBe(3_600_000)),
  ...setting({ 'max-length-bytes': 1e9 }, ['stream'], {}, (h) => expect(settingsOf(h).retention.bytes).toBe(1e9)),
  ['max-age max-length-bytes', 'stream: a higher policy wins', async (h) => {
    await h.declare({ ...STREAM, 'x-max-age': '1s', 'x-max-length-bytes': 1e8 });
    await h.policy({ 'max-age': '1h', 'max-length-bytes': 1e9 });
    await poll(() => settingsOf(h).retention).toEqual({ ms: 3_600_000, bytes: 1e9 });
  }],
  ['x-stream-max-segment-size-bytes', 'stream', async (h) => {
    await h.declare({ ...STREAM, 'x-stream-max-segment-size-bytes': 2e6 });
    expect(settingsOf(h).segment.bytes).toBe(2e6);
  }],
  ...setting({ overflow: 'reject-publish-dlx' }, ['quorum'], { ...ONE, ...TO_DEAD }, keeps('ab', 'b', 'dead')),
  ...setting({ 'consumer-timeout': 1 }, ['quorum'], {}, timesOut),
  ['x-consumer-timeout', 'of a consumer', (h) => h.declare().then(() => timesOut(h, { 'x-consumer-timeout': 1 }))],
  ['x-delayed-type x-delay', 'delays', async (h) => {
    await bind(h, 'x-delayed-message', { 'x-delayed-type': 'fanout' });
    await h.send('a', { headers: { 'x-delay': 1e8 } }, 'x');
    await h.send('b', { headers: { 'x-delay': 1 } }, 'x');
    await poll(await h.consume()).toBe('b');
  }],
  ['queues type', 'imported without x-queue-type', async (h) => {
    expect(await h.import({ queues: { name: 'q', type: 'quorum' } })).toBe('');
    expect((await h.api('GET queues/~/q')).type).toBe('quorum');
  }],
  ...[
    ['vhosts limits', { limits: { 'max-queues': 0 } }],
    ['parameters vhost-limits', { component: 'vhost-limits', name: 'limits', value: { 'max-queues': 0 } }],
  ].map(([names, item]) => [names, 'enforced', async (h) => {
    expect(await h.import({ [names.split(' ')[0]]: item })).toBe('');
    await expect(h.declare()).rejects.toThrow('queue limit');
  }]),
  ['default_queue_type', 'in the export of one virtual host', async (h) => {
    const file = { rabbitmq_definition_format: 'single_virtual_host', limits: {}, metadata: { default_queue_type: 'quorum' }, queues: [{ name: 'q' }] };
    expect((await h.api('POST definitions/~', file)).skipped).toEqual([]);
    expect((await h.api('GET queues/~/q')).type).toBe('quorum');
  }],
  ['users permissions topic_permissions', 'imported', async (h) => {
    const rights = { user: h.vhost, write: '.*', read: '.*' };
    const users = { password_hash: Buffer.alloc(36).toString('base64'), hashing_algorithm: 'rabbit_password_hashing_sha256', tags: ['management'], limits: {} };
    expect(await h.import({ users, permissions: { ...rights, configure: '^q' }, topic_permissions: { ...rights, exchange: 'x' } })).toBe('');
    expect((await h.api('GET users/~')).tags).toEqual(['management']);
    expect(await h.api('GET users/~/permissions')).toMatchObject([{ ...rights, configure: '^q' }]);
    expect(await h.api('GET users/~/topic-permissions')).toMatchObject([{ ...rights, exchange: 'x' }]);
  }],
];

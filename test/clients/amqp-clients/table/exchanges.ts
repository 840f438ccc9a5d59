import type { Row } from '../row-client.ts';

const KEYS = ['', 'a', 'b', 'a.b', 'a.', '.', 'a.x.b', 'a..b', 'a*', 'ab'];
const HEADERS = {
  none: {},
  a: { a: 1 },
  text: { a: '1' },
  ab: { a: 1, b: 'two' },
  c: { 'x-c': true },
  abc: { a: 1, b: 'two', 'x-c': true },
};

// biome-ignore format: a table
export const EXCHANGES: readonly Row[] = [
  ['an exchange is declared twice', async (a) => {
    await a.ch.assertExchange(a.x, 'direct');
    await a.ch.assertExchange(a.x, 'direct');
  }, 'ok'],
  ['an exchange is declared again with another type', async (a) => {
    await a.ch.assertExchange(a.x, 'direct');
    await a.ch.assertExchange(a.x, 'topic');
  }, 'channel 406 PRECONDITION_FAILED at 40.10'],
  ['an exchange is declared again with a different durable flag', async (a) => {
    await a.ch.assertExchange(a.x, 'direct');
    await a.ch.assertExchange(a.x, 'direct', { durable: false });
  }, 'channel 406 PRECONDITION_FAILED at 40.10'],
  ['an exchange is declared again with a different autoDelete flag', async (a) => {
    await a.ch.assertExchange(a.x, 'direct');
    await a.ch.assertExchange(a.x, 'direct', { autoDelete: true });
  }, 'channel 406 PRECONDITION_FAILED at 40.10'],
  ['an exchange is declared again with a different internal flag', async (a) => {
    await a.ch.assertExchange(a.x, 'direct');
    await a.ch.assertExchange(a.x, 'direct', { internal: true });
  }, 'channel 406 PRECONDITION_FAILED at 40.10'],
  ['an exchange is declared again with another alternateExchange', async (a) => {
    await a.ch.assertExchange(a.x, 'direct');
    await a.ch.assertExchange(a.x, 'direct', { alternateExchange: a.x2 });
  }, 'channel 406 PRECONDITION_FAILED at 40.10'],
  ['an exchange is declared again with an unknown argument', async (a) => {
    await a.ch.assertExchange(a.x, 'direct');
    await a.ch.assertExchange(a.x, 'direct', { arguments: { mine: 1 } });
  }, 'ok'],
  ['an exchange of an unknown type', async (a) => {
    await a.ch.assertExchange(a.x, 'nonsense');
  }, 'connection 503 COMMAND_INVALID'],
  ['an exchange that delays', async (a) => {
    await a.ch.assertExchange(a.x, 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } });
  }, 'connection 503 COMMAND_INVALID'],
  ['an exchange whose name begins with amq.', async (a) => {
    await a.ch.assertExchange('amq.mine', 'direct');
  }, 'channel 403 ACCESS_REFUSED at 40.10'],
  ['amq.topic is declared with its existing settings', async (a) => { await a.ch.assertExchange('amq.topic', 'topic'); }, 'ok'],
  ['the default exchange is declared', async (a) => {
    await a.ch.assertExchange('', 'direct');
  }, 'channel 403 ACCESS_REFUSED at 40.10'],
  ['the predeclared exchanges exist', async (a) => {
    for (const name of ['direct', 'fanout', 'topic', 'headers', 'match']) await a.ch.checkExchange(`amq.${name}`);
  }, 'ok'],
  ['a missing exchange is checked', async (a) => { await a.ch.checkExchange(a.x); }, 'channel 404 NOT_FOUND at 40.10'],
  ['a missing exchange is deleted', async (a) => { await a.ch.deleteExchange(a.x); }, 'ok'],
  ['amq.direct is deleted', async (a) => { await a.ch.deleteExchange('amq.direct'); }, 'channel 403 ACCESS_REFUSED at 40.20'],
  ['the default exchange is deleted', async (a) => { await a.ch.deleteExchange(''); }, 'channel 403 ACCESS_REFUSED at 40.20'],
  ['a bound exchange is deleted if unused', async (a) => {
    await a.boundQueue('fanout');
    await a.ch.deleteExchange(a.x, { ifUnused: true });
  }, 'channel 406 PRECONDITION_FAILED at 40.20'],
  ['bindings are deleted with their exchange', async (a) => {
    await a.boundQueue('fanout');
    await a.ch.deleteExchange(a.x);
    await a.ch.assertExchange(a.x, 'fanout');
    await a.send(a.x, 'k');
    return a.drain();
  }, []],
  ['bindings are deleted with their queue', async (a) => {
    await a.boundQueue('fanout');
    await a.ch.deleteQueue(a.q);
    await a.queue();
    await a.send(a.x, 'k');
    return a.drain();
  }, []],
  ['an auto-delete exchange is deleted with its last binding', async (a) => {
    await a.ch.assertExchange(a.x, 'fanout', { autoDelete: true });
    await a.queue();
    await a.ch.bindQueue(a.q, a.x, '');
    await a.ch.unbindQueue(a.q, a.x, '');
    await a.ch.checkExchange(a.x);
  }, 'channel 404 NOT_FOUND at 40.10'],
  ['a binding to a missing exchange', async (a) => {
    await a.queue();
    await a.ch.bindQueue(a.q, a.x, '');
  }, 'channel 404 NOT_FOUND at 50.20'],
  ['a binding of a missing queue', async (a) => {
    await a.ch.bindQueue(a.q, 'amq.direct', '');
  }, 'channel 404 NOT_FOUND at 50.20'],
  ['a binding to the default exchange', async (a) => {
    await a.queue();
    await a.ch.bindQueue(a.q, '', 'k');
  }, 'channel 403 ACCESS_REFUSED at 50.20'],
  ['a missing binding is removed', async (a) => {
    await a.boundQueue('direct', 'k');
    await a.ch.unbindQueue(a.q, a.x, 'other');
  }, 'ok'],
  ['a binding of a missing exchange to another', async (a) => {
    await a.ch.bindExchange(a.x, 'amq.direct', '');
  }, 'channel 404 NOT_FOUND at 40.30'],
  ['a binding with an unknown x-match', async (a) => {
    await a.boundQueue('headers', '', { 'x-match': 'some' });
  }, 'channel 406 PRECONDITION_FAILED at 50.20'],
  ['direct routing', async (a) => {
    await a.boundQueue('direct', 'k');
    for (const key of ['k', 'K', 'k.k', '']) await a.send(a.x, key);
    return a.drain();
  }, ['k']],
  ['two bindings that match give one copy', async (a) => {
    await a.boundQueue('topic', 'a.*');
    await a.ch.bindQueue(a.q, a.x, '#');
    await a.send(a.x, 'a.b');
    return a.drain();
  }, ['a.b']],
  ['a fanout gives each queue a copy', async (a) => {
    await a.boundQueue('fanout', 'ignored');
    await a.ch.assertQueue(a.q2, { exclusive: true });
    await a.ch.bindQueue(a.q2, a.x, '');
    await a.send(a.x, 'k');
    return [await a.drain(), await a.drain(a.q2)];
  }, [['k'], ['k']]],
  ['topic routing by "#"', async (a) => {
    await a.boundQueue('topic', '#');
    for (const key of KEYS) await a.send(a.x, key);
    return a.drain();
  }, ['', 'a', 'b', 'a.b', 'a.', '.', 'a.x.b', 'a..b', 'a*', 'ab']],
  ['topic routing by "*"', async (a) => {
    await a.boundQueue('topic', '*');
    for (const key of KEYS) await a.send(a.x, key);
    return a.drain();
  }, ['a', 'b', 'a*', 'ab']],
  ['topic routing by ""', async (a) => {
    await a.boundQueue('topic', '');
    for (const key of KEYS) await a.send(a.x, key);
    return a.drain();
  }, ['']],
  ['topic routing by "a.*"', async (a) => {
    await a.boundQueue('topic', 'a.*');
    for (const key of KEYS) await a.send(a.x, key);
    return a.drain();
  }, ['a.b', 'a.']],
  ['topic routing by "a.#"', async (a) => {
    await a.boundQueue('topic', 'a.#');
    for (const key of KEYS) await a.send(a.x, key);
    return a.drain();
  }, ['a', 'a.b', 'a.', 'a.x.b', 'a..b']],
  ['topic routing by "#.b"', async (a) => {
    await a.boundQueue('topic', '#.b');
    for (const key of KEYS) await a.send(a.x, key);
    return a.drain();
  }, ['b', 'a.b', 'a.x.b', 'a..b']],
  ['topic routing by "a.#.b"', async (a) => {
    await a.boundQueue('topic', 'a.#.b');
    for (const key of KEYS) await a.send(a.x, key);
    return a.drain();
  }, ['a.b', 'a.x.b', 'a..b']],
  ['topic routing by "*.*"', async (a) => {
    await a.boundQueue('topic', '*.*');
    for (const key of KEYS) await a.send(a.x, key);
    return a.drain();
  }, ['a.b', 'a.', '.']],
  ['topic routing by "#.*.#"', async (a) => {
    await a.boundQueue('topic', '#.*.#');
    for (const key of KEYS) await a.send(a.x, key);
    return a.drain();
  }, ['a', 'b', 'a.b', 'a.', '.', 'a.x.b', 'a..b', 'a*', 'ab']],
  ['topic routing by "a*"', async (a) => {
    await a.boundQueue('topic', 'a*');
    for (const key of KEYS) await a.send(a.x, key);
    return a.drain();
  }, ['a*']],
  ['headers routing by all', async (a) => {
    await a.boundQueue('headers', '', { 'x-match': 'all', a: 1, b: 'two', 'x-c': true });
    for (const [key, headers] of Object.entries(HEADERS)) await a.send(a.x, key, key, { headers });
    return a.drain();
  }, ['ab', 'abc']],
  ['headers routing by any', async (a) => {
    await a.boundQueue('headers', '', { 'x-match': 'any', a: 1, b: 'two', 'x-c': true });
    for (const [key, headers] of Object.entries(HEADERS)) await a.send(a.x, key, key, { headers });
    return a.drain();
  }, ['a', 'ab', 'abc']],
  ['headers routing by all-with-x', async (a) => {
    await a.boundQueue('headers', '', { 'x-match': 'all-with-x', a: 1, b: 'two', 'x-c': true });
    for (const [key, headers] of Object.entries(HEADERS)) await a.send(a.x, key, key, { headers });
    return a.drain();
  }, ['abc']],
  ['headers routing by any-with-x', async (a) => {
    await a.boundQueue('headers', '', { 'x-match': 'any-with-x', a: 1, b: 'two', 'x-c': true });
    for (const [key, headers] of Object.entries(HEADERS)) await a.send(a.x, key, key, { headers });
    return a.drain();
  }, ['a', 'ab', 'c', 'abc']],
  ['exchanges bound in a cycle deliver one copy', async (a) => {
    await a.boundQueue('fanout');
    await a.ch.assertExchange(a.x2, 'fanout');
    await a.ch.bindExchange(a.x, a.x2, '');
    await a.ch.bindExchange(a.x2, a.x, '');
    await a.send(a.x2, 'k');
    return a.drain();
  }, ['k']],
  ['an alternate exchange gets unroutable messages', async (a) => {
    await a.boundQueue('fanout');
    await a.ch.assertExchange(a.x2, 'direct', { alternateExchange: a.x });
    await a.send(a.x2, 'k');
    return (await a.get()).fields.exchange === a.x2;
  }, true],
  ['CC and BCC route, and BCC is removed', async (a) => {
    await a.boundQueue('direct', 'hidden');
    await a.send(a.x, 'k', 'm', { CC: ['copy'], BCC: ['hidden'] });
    return (await a.get()).properties.headers;
  }, { CC: ['copy'] }],
];

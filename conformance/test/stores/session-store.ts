/**
 * A service with one line of JSON per request and reply, where a guard lasts as long as its connection. Its clients use
 * one connection, and have the one bug that their settings name.
 */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { storeEngine } from './store-engine.ts';

const TIMEOUT_MS = 1000;
const hex = (bytes?: Uint8Array): string | null => (bytes === undefined ? null : Buffer.from(bytes).toString('hex'));
const bytesOf = (text: string | null): Buffer | undefined => (text === null ? undefined : Buffer.from(text, 'hex'));

export async function sessionService() {
  const rows = new Map<string, string>();
  const server = createServer({ noDelay: true }, (socket) => {
    let guard: [string, string | null] | undefined;
    const commands = {
      get: (key) => rows.get(key) ?? null,
      range: (gte, lt) => [...rows].filter(([key]) => key >= gte && key < lt).sort(),
      guard(key, value) {
        guard = [key, value];
        return true;
      },
      commit(changes) {
        const holds = guard === undefined || (rows.get(guard[0]) ?? null) === guard[1];
        guard = undefined;
        if (holds) for (const [key, value] of changes) value === null ? rows.delete(key) : rows.set(key, value);
        return holds;
      },
    };
    onLines(socket, ([name, ...args]) => socket.write(`${JSON.stringify([commands[name](...args)])}\n`));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { port: server.address().port, close: () => void server.close() };
}

function onLines(socket: Socket, take: (message) => void): void {
  createInterface(socket.on('error', () => {}))
    .on('error', () => {})
    .on(
      'line',
      (line) => line.endsWith(']') && line.split('[').length === line.split(']').length && take(JSON.parse(line)),
    );
}

function openSession({ address, bug }) {
  let socket: Socket | undefined;
  let onReply: ((reply) => void) | undefined;
  let isExhausted = false;
  let queue: Promise<unknown> = Promise.resolve();
  function attempt(request, signal?: AbortSignal) {
    if (isExhausted) return Promise.reject(new Error('timeout exceeded when trying to connect'));
    if (socket?.destroyed !== false) {
      socket = connect({ host: '127.0.0.1', port: Number(address.split(':')[1]), noDelay: true });
      onLines(socket, ([reply]) => onReply?.(reply));
    }
    const used = socket;
    const { promise, resolve, reject } = Promise.withResolvers();
    const broken = () => reject(new Error('broken'));
    const giveUp = () => {
      if (bug !== 'reuses a connection after giving up') used.destroy();
      reject(new Error('late'));
    };
    const timer = setTimeout(giveUp, signal === undefined ? TIMEOUT_MS : 60_000);
    signal?.addEventListener('abort', giveUp);
    onReply = resolve;
    used.once('close', broken).write(`${JSON.stringify(request)}\n`);
    return promise.finally(() => {
      clearTimeout(timer);
      used.off('close', broken);
    });
  }
  const send = (request, signal?: AbortSignal) =>
    attempt(request, signal).catch((error) => {
      isExhausted = bug === 'leaks its connection';
      if (bug === `resends if ${error.message}`) return attempt(request);
      if (bug === `makes up the reply to a late ${request[0]}` && error.message === 'late')
        return request[0] === 'commit' || null;
      throw error;
    });
  const inTurn = (work) => {
    queue = queue.then(work, work);
    return queue;
  };
  return { send, inTurn, close: () => socket?.destroy() };
}

function openKeyValue(config) {
  const { send, inTurn, close } = openSession(config);
  const second = openSession(config);
  const batch = async (changes, condition) => {
    if (condition) await send(['guard', hex(condition.key), hex(condition.value)]);
    if (condition && config.bug === 'reads on a second connection') await second.send(['get', hex(condition.key)]);
    return await send(['commit', changes.map(({ key, value }) => [hex(key), hex(value)])]);
  };
  const cache = new Map<string, unknown>();
  const uncommitted = new Map<string, string | null>();
  const read = (...request) =>
    inTurn(() => (uncommitted.has(request[1]) ? uncommitted.get(request[1]) : send(request))).then(
      (reply) => cache.set(`${request}`, reply).get(`${request}`),
      (error) => {
        if (config.bug !== `answers a failed ${request[0]} from a cache` || !cache.has(`${request}`)) throw error;
        return cache.get(`${request}`);
      },
    );
  const afterFailure = (error, changes, condition) => {
    if (config.bug === 'stays in its transaction after a timeout' && error.message === 'late')
      for (const { key, value } of changes) uncommitted.set(hex(key), hex(value));
    if (config.bug === 'repeats the batch') return batch(changes, condition);
    if (config.bug === 'resends a claim' && condition && !condition.value) return batch(changes, undefined);
    throw error;
  };
  return {
    get: (key) => read('get', hex(key)).then(bytesOf),
    async range({ gte, lt }) {
      const rows = await read('range', hex(gte), hex(lt));
      return Array.isArray(rows) ? rows.map((row) => row.map(bytesOf)) : [];
    },
    batch: (...args) => inTurn(() => batch(...args).catch((error) => afterFailure(error, ...args))),
    close: () => void [close(), second.close()],
  };
}

export const keyValue = storeEngine('key-value', openKeyValue);

/** A correct store. After a fault, the connection of each method comes back by itself, and fails its first call. */
export const slowToRecover = storeEngine('key-value', (config) => {
  const store = openKeyValue(config);
  const reconnecting = new Set<string>();
  const methods = ['get', 'range', 'batch'];
  const guarded =
    (method: string) =>
    async (...args) => {
      if (reconnecting.delete(method)) throw new Error('not connected');
      return await store[method](...args).catch((error) => {
        for (const each of methods) reconnecting.add(each);
        throw error;
      });
    };
  return { ...store, ...Object.fromEntries(methods.map((method) => [method, guarded(method)])) };
});

/** Like a SQL driver's pool, this lends the connection that was returned last. A write lasts once it is committed. */
export const pooled = storeEngine('key-value', (config) => {
  const all = Array.from({ length: 30 }, () => ({ store: openKeyValue(config), uncommitted: [] }));
  const [idle, waiting] = [[...all], []];
  const lend = async (work) => {
    const connection = idle.pop() ?? (await new Promise((resolve) => waiting.push(resolve)));
    try {
      return await work(connection);
    } finally {
      (waiting.shift() ?? ((one) => idle.push(one)))(connection);
    }
  };
  const statements = async (changes, run) => {
    await run(({ uncommitted }) => uncommitted.push(...changes));
    return await run(({ store, uncommitted }) => store.batch(uncommitted.splice(0)));
  };
  return {
    get: (key) => lend(({ store }) => store.get(key)),
    batch: (changes) =>
      config.bug === 'is correct'
        ? lend((held) => statements(changes, (work) => work(held)))
        : statements(changes, lend),
    close: () => void all.map(({ store }) => store.close()),
  };
});

/** A correct store, whose batches wait until no read is running. */
export const readersFirst = storeEngine('key-value', (config) => {
  const store = openKeyValue(config);
  let reads = 0;
  return {
    ...store,
    get(key) {
      reads++;
      return store.get(key).finally(() => reads--);
    },
    async batch(...args) {
      while (reads > 0) await new Promise(setImmediate);
      return await store.batch(...args);
    },
  };
});

/** Fails the batch that its settings name, and no other. */
export const failsForNoReason = storeEngine('key-value', (config) => {
  const store = openKeyValue(config);
  let batches = 0;
  return {
    ...store,
    batch: (...args) =>
      config.bug === `fails batch ${++batches}` ? Promise.reject(new Error('busy')) : store.batch(...args),
  };
});

export const objects = storeEngine('object-store', (config) => {
  const { send, inTurn, close } = openSession(config);
  const get = (key, signal) =>
    inTurn(() => send(['get', key], signal)).then((text) => bytesOf(text === true ? '' : text));
  return {
    put: (key, bytes, signal) => inTurn(() => send(['commit', [[key, hex(bytes)]]], signal)),
    delete: (key, signal) => inTurn(() => send(['commit', [[key, null]]], signal)),
    async get(key, _range, signal) {
      if (config.bug !== 'reads in two halves') return await get(key, signal);
      const [first, second] = [await get(key, signal), await get(key, signal)];
      return Buffer.concat([first.subarray(0, 100), second.subarray(100)]);
    },
    close,
  };
});

import { once } from 'node:events';
import type { Entry, KeyValueStore } from '@robustmq/engine-key-value';
import { Valkey } from 'iovalkey';

export interface Settings {
  readonly host: string;
  readonly port: number;
  readonly password?: string;
  readonly prefix: string;
  readonly requestTimeoutMs: number;
}

/** Without these, the server may lose a write that it has acknowledged. */
const REQUIRED = {
  appendonly: 'yes',
  appendfsync: 'always',
  'no-appendfsync-on-rewrite': 'no',
  'maxmemory-policy': 'noeviction',
};
const EMPTY = Buffer.alloc(0);

// KEYS[1] is a hash with the values, and KEYS[2] a sorted set that orders their keys.
const RANGE = `
  local entries = {}
  for i, key in ipairs(redis.call('ZRANGE', KEYS[2], '[' .. ARGV[1], '(' .. ARGV[2], 'BYLEX', 'LIMIT', 0, ARGV[3])) do
    entries[i] = { key, redis.call('HGET', KEYS[1], key) }
  end
  return entries`;
// The condition is part of the script. A WATCH would be lost with its connection.
const BATCH = `
  if ARGV[1] == 'if' and (redis.call('HGET', KEYS[1], ARGV[2]) or '') ~= ARGV[3] then return 0 end
  for i = 4, #ARGV, 3 do
    if ARGV[i] == 'put' then
      redis.call('HSET', KEYS[1], ARGV[i + 1], ARGV[i + 2])
      redis.call('ZADD', KEYS[2], 0, ARGV[i + 1])
    else
      redis.call('HDEL', KEYS[1], ARGV[i + 1])
      redis.call('ZREM', KEYS[2], ARGV[i + 1])
    end
  end
  return 1`;

export async function openStore({ prefix, requestTimeoutMs, ...connection }: Settings): Promise<KeyValueStore> {
  const client = new Valkey({
    ...connection,
    // By default the client repeats a command after a reconnect, when another node may have written since.
    autoResendUnfulfilledCommands: false,
    maxRetriesPerRequest: 0,
    connectTimeout: requestTimeoutMs,
    // Closes a connection that hangs.
    socketTimeout: requestTimeoutMs,
    retryStrategy: () => 100,
  });
  client.on('error', () => {}); // the commands fail too, and the client reconnects
  try {
    await once(client, 'ready');
    for (const [name, value] of Object.entries(REQUIRED)) {
      const [, found] = (await client.config('GET', name)) as string[];
      if (found !== value) throw new Error(`writes are not durable while ${name} is ${found}. Set it to ${value}`);
    }
  } catch (error) {
    client.disconnect();
    throw error;
  }
  const [values, keys] = [`${prefix}:values`, `${prefix}:keys`];
  const run = (script: string, args: (string | Buffer | number)[]): Promise<unknown> =>
    client.callBuffer('EVAL', [script, 2, values, keys, ...args]);
  return {
    get: async (key) => (await client.hgetBuffer(values, key)) ?? undefined,
    range: async ({ gte, lt, limit }) => (await run(RANGE, [gte, lt, limit])) as Entry[],
    async batch(changes, condition) {
      const guard = condition ? ['if', condition.key, condition.value ?? EMPTY] : ['always', EMPTY, EMPTY];
      const args = changes.flatMap((change) => [change.type, change.key, change.type === 'put' ? change.value : EMPTY]);
      // A full server refuses a script with this first line as a whole, and still runs one that only deletes.
      const flags = changes.every(({ type }) => type === 'del') ? ' flags=allow-oom' : '';
      return (await run(`#!lua${flags}${BATCH}`, [...guard, ...args])) === 1;
    },
    close: async () => client.disconnect(),
  };
}

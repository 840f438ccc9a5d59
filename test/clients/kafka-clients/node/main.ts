import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';

/** The test program for the Node.js Kafka clients. ../program.ts describes the steps that it implements. */

// only the requested client is loaded
const CLIENTS = {
  kafkajs: async () => (await import('./kafkajs.ts')).KafkaJs,
  '@platformatic/kafka': async () => (await import('./platformatic.ts')).Platformatic,
};
const POLL_MS = 10;

// clients log to stdout, which is reserved for answers
console.log = console.error;
const [name = '', broker = '', mechanism, username = '', password = '', authority = ''] = process.argv.slice(2);
const login = mechanism === undefined ? undefined : { mechanism, username, password, ca: readFileSync(authority) };
const Client = await CLIENTS[name as keyof typeof CLIENTS]();
const client = new Client(broker, login);

export interface Login {
  readonly mechanism: string;
  readonly username: string;
  readonly password: string;
  readonly ca: Buffer;
}

/** The arguments of all steps; no step uses all of them. */
interface StepParams {
  readonly topic: string;
  readonly partitions: number;
  readonly values: readonly string[];
  readonly codec: string;
  readonly idempotent: boolean;
  readonly group: string;
  readonly count: number;
  readonly ms: number;
  readonly name: string;
  readonly value: string;
  readonly before: number;
}

const steps: Record<string, (params: StepParams) => unknown> = {
  create: ({ topic, partitions }) => client.create(topic, partitions),
  topics: () => client.topics(),
  produce: ({ topic, values, codec, idempotent }) => client.produce(topic, values, codec, idempotent),
  transact: ({ topic, values }) => client.transact(topic, values),
  join: ({ group, topic }) => client.join(group, topic),
  read: async ({ count, ms }) => {
    for (let waited = 0; client.got.length < count && waited < ms; waited += POLL_MS) await sleep(POLL_MS);
    return client.got.splice(0);
  },
  leave: () => client.leave(),
  alter: ({ topic, name, value }) => client.alter(topic, name, value),
  grow: ({ topic, partitions }) => client.grow(topic, partitions),
  trim: ({ topic, before }) => client.trim(topic, before),
  groups: () => client.groups(),
};

for await (const line of createInterface({ input: process.stdin })) {
  const { step, ...params } = JSON.parse(line);
  let answer: unknown;
  try {
    answer = { ok: (await steps[step]?.(params)) ?? null };
  } catch (error) {
    // some clients report the reason in a nested cause
    answer = { error: inspect(error, { depth: null }) };
  }
  process.stdout.write(`${JSON.stringify(answer)}\n`);
}
await client.close();

import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import mqtt, { type MqttClient } from 'mqtt';
import type { Message } from '../program.ts';

/** The test program for MQTT.js. ../program.ts describes the steps that it implements. */

interface Connection {
  readonly client: MqttClient;
  readonly got: Message[];
}

/** The parameters of all steps. No single step uses all of them. */
interface StepParams extends Message {
  readonly id: string;
  readonly version: 4 | 5;
  readonly clean: boolean;
  readonly will?: Message & { readonly qos: 0 | 1 | 2 };
  readonly filter: string;
  readonly qos: 0 | 1 | 2;
  readonly count: number;
  readonly ms: number;
}

const POLL_MS = 10;
const [, , , broker] = process.argv;
const connections = new Map<string, Connection>();

function connectionOf(id: string): Connection {
  const connection = connections.get(id);
  if (connection === undefined) throw new Error(`${id} is not connected`);
  return connection;
}

const steps: Record<string, (params: StepParams) => unknown> = {
  connect: async ({ id, version, clean, will }) => {
    const client = mqtt.connect(`mqtt://${broker}`, {
      clientId: id,
      protocolVersion: version,
      clean,
      reconnectPeriod: 0,
      ...(will && { will: { ...will, payload: Buffer.from(will.payload) } }),
      ...(version === 5 && !clean && { properties: { sessionExpiryInterval: 600 } }),
    });
    const got: Message[] = [];
    client.on('message', (topic, payload, { qos, retain }) => {
      got.push({ topic, payload: payload.toString(), qos, retain });
    });
    connections.set(id, { client, got });
    const [{ sessionPresent }] = await once(client, 'connect');
    return sessionPresent;
  },
  subscribe: async ({ id, filter }) => (await connectionOf(id).client.subscribeAsync(filter, { qos: 2 }))[0]?.qos,
  publish: async ({ id, topic, payload, qos, retain }) => {
    await connectionOf(id).client.publishAsync(topic, payload, { qos, retain });
  },
  read: async ({ id, count, ms }) => {
    const { got } = connectionOf(id);
    for (let waited = 0; got.length < count && waited < ms; waited += POLL_MS) await sleep(POLL_MS);
    return got.splice(0);
  },
  leave: ({ id }) => connectionOf(id).client.endAsync(),
  drop: ({ id }) => {
    connectionOf(id).client.stream.destroy();
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const { step, ...params } = JSON.parse(line);
  let answer: unknown;
  try {
    answer = { ok: (await steps[step]?.(params)) ?? null };
  } catch (error) {
    answer = { error: String(error) };
  }
  process.stdout.write(`${JSON.stringify(answer)}\n`);
}
process.exit();

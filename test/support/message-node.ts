import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connectAsync, type IClientOptions } from 'mqtt';
import { CODES, RemotingWire } from './remoting-wire.ts';
import { ServerProcess } from './server-process.ts';
import { eventually } from './wait.ts';

/** Starts a real node with all four protocols and an audit file, and offers ways to fill it with messages. */
export async function startMessageNode(sets: readonly string[] = []) {
  const folder = await mkdtemp(join(tmpdir(), 'robust-messages-'));
  const auditFile = join(folder, 'audit.jsonl');
  const server = new ServerProcess({
    data: join(folder, 'data'),
    amqp: true,
    rocketmq: true,
    sets: [`access.auditFile=${auditFile}`, 'access.anonymous=admin', ...sets],
  });
  await server.ready();
  const { ports } = server;
  const url = `http://127.0.0.1:${ports.admin}/`;
  const api = async (method: string, path: string, body?: object, user?: string) => {
    const headers = {
      ...(body && { 'content-type': 'application/json' }),
      ...(user && { authorization: basicLogin(user) }),
    };
    const text = await (await fetch(`${url}api/v1/${path}`, { method, headers, body: JSON.stringify(body) })).text();
    return text === '' ? undefined : JSON.parse(text);
  };
  const mqtt = (options: IClientOptions = {}) =>
    connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, { protocolVersion: 5, reconnectPeriod: 0, ...options });
  return {
    url,
    ports,
    api,
    mqtt,
    audit: () => readFile(auditFile, 'utf8').catch(() => ''),
    addUser: (name: string, role: string) => api('PUT', `users/${name}`, { role, password: `password-of-${name}` }),
    async retain(messages: readonly (readonly [name: string, payload: string | Buffer])[]) {
      const client = await mqtt();
      for (let at = 0; at < messages.length; at += 5000)
        await Promise.all(
          messages
            .slice(at, at + 5000)
            .map(([name, value]) => client.publishAsync(name, value, { qos: 1, retain: true })),
        );
      await client.endAsync();
    },
    /** Creates the topic, and has a queue reject these records into `TOPIC.failed`. */
    async deadLetter(topic: string, records: readonly object[]) {
      const queue = `queues/${topic}-workers`;
      await api('POST', 'topics', { name: topic, settings: { deadLetterTopic: `${topic}.failed` } });
      await api('POST', `topics/${topic}/records`, { records });
      await api('PATCH', queue, { from: 'earliest' });
      const { messages } = await api('POST', `${queue}/receive`, { topic, max: records.length, waitMs: 15_000 });
      const receipts = messages.map(({ receipt }: { receipt: string }) => receipt);
      await api('POST', `${queue}/settle`, { receipts, outcome: 'reject' });
      await eventually(
        () => api('GET', `dead-letters/${topic}.failed?limit=1000`),
        ({ letters }) => letters.length === records.length,
      );
    },
    /** Sends a message that has used up its retries to the group's retry topic, as a RocketMQ consumer does. */
    async deadLetterInRocketMq(group: string, body: string) {
      const wire = new RemotingWire(ports.remoting);
      await wire.setTopic(`%RETRY%${group}`, 1);
      const fields = { producerGroup: 'p', topic: `%RETRY%${group}`, defaultTopic: 'TBW102', defaultTopicQueueNums: 1 };
      const message = { queueId: 0, sysFlag: 0, bornTimestamp: 1, flag: 0, reconsumeTimes: 3, maxReconsumeTimes: 2 };
      await wire.must(CODES.send, { ...fields, ...message }, body);
      return wire;
    },
    async stop() {
      await server.kill();
      await rm(folder, { recursive: true });
    },
  };
}

export function basicLogin(user: string): string {
  return `Basic ${btoa(`${user}:password-of-${user}`)}`;
}

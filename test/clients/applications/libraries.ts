/** Routes through client libraries, which are driven by their test programs. Each library reads back what it writes. */
import { join } from 'node:path';
import { CLIENTS, type Client } from '../kafka-clients/clients.ts';
import { type Program, startProgram } from '../kafka-clients/program.ts';
import { BUILD_DIR, type Message } from '../mqtt-clients/program.ts';
import type { Route, Routes, Site } from './route.ts';
import { TopicReader } from './topic-reader.ts';

const READ = { count: 10_000, ms: 700 };
const FIRST_READ = { count: 1, ms: 2000 };
/**
 * Messages are spread over this many MQTT topic names, because Paho's Go clients keep only one message in flight per
 * name.
 */
const TOPIC_NAME_COUNT = 256;
/** These clients auto-commit, because they would otherwise wait for a commit of each record. */
const AUTO_COMMITTERS = ['sarama', 'kafka-go'];
const PROGRAMS = join(import.meta.dirname, '../mqtt-clients');
const PYTHON = [join(BUILD_DIR, 'python/bin/python3'), join(PROGRAMS, 'python/main.py')];
const GO = [join(BUILD_DIR, 'go-clients')];

export const LIBRARIES: Routes = {
  ...Object.fromEntries(
    Object.values<readonly Client[]>(CLIENTS)
      .flat()
      .map((client) => [client.name, (site: Site) => member(site, client)]),
  ),
  'paho-mqtt 3.1.1, QoS 2': (site) => mqttDeviceRoute(site, PYTHON, 4, 'stays', 2),
  'paho-mqtt 5, QoS 2': (site) => mqttDeviceRoute(site, PYTHON, 5, 'stays', 2),
  'paho-mqtt 5, QoS 1': (site) => mqttDeviceRoute(site, PYTHON, 5, 'stays'),
  'paho.mqtt.golang': (site) => mqttDeviceRoute(site, GO, 4, 'wakes'),
  'paho.golang': (site) => mqttDeviceRoute(site, GO, 5, 'wakes'),
};

/**
 * A route through a Kafka client: a long-lived consumer group member, and a new producer for each batch of messages.
 */
async function member({ id, kafka, create }: Site, client: Client): Promise<Route> {
  await create(id);
  const topic = await TopicReader.start(kafka, id);
  let members: Program[] = [];
  const add = async (): Promise<void> => {
    const program = client.start(kafka);
    const commits = AUTO_COMMITTERS.includes(client.name) ? { autoCommit: true } : {};
    await program.do('join', { group: id, topic: id, ...commits }).catch(async (error: unknown) => {
      await program.end();
      throw error;
    });
    members.push(program);
  };
  const idempotent = !client.lacks.includes('idempotence');
  return {
    promise: 'at least once',
    losesMessagesOnRestart: true,
    order: { isGuaranteed: idempotent, laneOf: (value) => topic.partitionOf(value) },
    stored: { isOnceGuaranteed: idempotent, twice: () => topic.duplicates },
    send: async (values) => members[0]?.do('produce', { topic: id, values, codec: 'gzip', idempotent }),
    // The `read` step returns strings, as the Kafka clients' table of steps specifies.
    receive: async (member) => ((await members[member]?.do('read', READ)) ?? []) as string[],
    addMember: add,
    async restart() {
      const before = members;
      members = [];
      await Promise.all(before.map((program) => program.do('leave').finally(() => program.end())));
      await add();
    },
    end: () => Promise.all([...members.map((program) => program.end()), topic.daemon.kill()]),
    processes: () => [...members, topic.daemon],
  };
}

/**
 * A route through an MQTT client with a persistent session. In mode `stays` the client stays connected, and reconnects
 * automatically. In mode `wakes` it connects to any node for each step, and finds its messages waiting.
 */
async function mqttDeviceRoute(
  { id, mqttPort }: Site,
  command: string[],
  version: number,
  connectionMode: 'stays' | 'wakes',
  qos: 1 | 2 = 1,
): Promise<Route> {
  let program: Program | undefined;
  let isSubscribed = false;
  const step = async (name: string, words = {}): Promise<unknown> => program?.do(name, { id, ...words });
  const connect = (words = {}) => step('connect', { version, clean: false, window: 0, ...words });
  const [stays, topic] = [connectionMode === 'stays', `devices/${id}`];
  const laneOf = (value: string): number => (stays ? 0 : Number(value) % TOPIC_NAME_COUNT);
  // leaving fails harmlessly on a broken connection
  const leave = (words = {}) => step('leave', words).catch(() => {});
  return {
    promise: qos === 2 ? 'exactly once' : 'at least once',
    losesMessagesOnRestart: true,
    order: { isGuaranteed: true, laneOf },
    async send(values) {
      const messages = values.map((payload) => ({ topic: `${topic}/${laneOf(payload)}`, payload, qos, retain: false }));
      if (stays) return step('burst', { messages });
      const sender = { id: `${id}-sender` };
      await connect({ ...sender, clean: true });
      return step('burst', { ...sender, messages }).finally(() => leave(sender));
    },
    async receive() {
      if (!stays) await connect();
      // stay connected for as long as messages arrive
      const reads = [await step('read', stays ? READ : FIRST_READ)];
      while (!stays && (reads.at(-1) as Message[]).length > 0) reads.push(await step('read', READ));
      if (!stays) reads.push(await leave().then(() => step('read', { ...READ, ms: 50 })));
      // The `read` step returns messages, as the MQTT clients' table of steps specifies.
      return (reads.flat() as Message[]).map(({ payload }) => payload);
    },
    async restart() {
      await program?.end();
      program = startProgram(command, id, `127.0.0.1:${mqttPort}`);
      await connect();
      if (!isSubscribed) await step('subscribe', { filter: `${topic}/+` });
      isSubscribed = true;
      if (!stays) await leave();
    },
    end: async () => program?.end(),
    processes: () => [program],
  };
}

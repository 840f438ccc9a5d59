/** Real clients with `group.protocol=consumer` (KIP-848). */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ConsumerGroupDescribe } from '../differential/kafka/apis.ts';
import { Client as WireClient } from '../differential/kafka/client.ts';
import { Broker } from './broker.ts';
import { CLIENTS, type Client, NEWEST_JAVA_CLIENT } from './clients.ts';
import { GroupReading, read } from './group-reading.ts';
import type { Program } from './program.ts';
import { type StartedBroker, startBroker, startRobust } from './start-broker.ts';

const PARTITIONS = 4;
const GROUP_ID_NOT_FOUND = 69;
const MEMBER_TYPES = ['classic', 'consumer'];
const SUPPORTING_CLIENTS = [
  ...CLIENTS.java,
  { ...NEWEST_JAVA_CLIENT, name: 'the newest Java client' },
  ...[...CLIENTS.python, ...CLIENTS.go].filter(({ name }) => name === 'confluent-kafka' || name === 'franz-go'),
];

let node: StartedBroker;
let broker: Broker;

beforeAll(async () => {
  const sets = ['brokers.kafka.groupConsumerHeartbeatIntervalMs=500'];
  node = await (process.env.KAFKA === 'apache' ? startBroker() : startRobust(sets));
  broker = new Broker(`127.0.0.1:${node.port}`);
  await broker.connect();
});

afterAll(async () => {
  await broker.disconnect();
  await node.stop();
});

describe.each(SUPPORTING_CLIENTS)('$name', (client) => {
  const nameOf = (what: string): string => `${client.name.replaceAll(/\W+/g, '-')}-${what}`;

  test('changes a live group from the classic protocol and back, sharing the partitions throughout', async ({
    signal,
  }) => {
    const topic = nameOf('rolled');
    await broker.create(topic, PARTITIONS);
    const reading = new GroupReading(broker, topic, PARTITIONS, signal);
    const [first, second] = [started(client), started(client)];
    const join = (program: Program, protocol: string) => program.do('join', { group: topic, topic, protocol });
    await join(first, 'classic');
    await reading.untilShared(first);
    await join(second, 'consumer');
    await reading.untilShared(first, second);
    expect(await protocolsIn(topic)).toEqual(['classic', 'consumer']);
    await first.do('leave');
    await join(first, 'consumer');
    await reading.untilShared(first, second);
    expect(await protocolsIn(topic)).toEqual(['consumer', 'consumer']);

    await first.do('leave');
    await join(first, 'classic');
    await reading.untilShared(first, second);
    await second.do('leave');
    await reading.untilShared(first);
    await reading.untilAllRead(first);
    expect(await protocolsIn(topic)).toBe('a classic group');
  });

  test('follows a regular expression to a new topic, and resumes from its commits', async ({ signal }) => {
    const group = nameOf('regex');
    const program = started(client);
    const join = () => program.do('join', { group, topic: `${group}-[[:digit:]]+`, protocol: 'consumer', regex: true });
    for (const topic of [`${group}-1`, `${group}-other`]) {
      await broker.create(topic);
      await broker.send(topic, [topic]);
    }
    await join();
    expect(await read(program, 1, signal)).toEqual([`${group}-1`]);
    expect(await protocolsIn(group)).toEqual(['consumer']);
    await broker.create(`${group}-2`);
    await broker.send(`${group}-2`, ['new']);
    expect(await read(program, 1, signal)).toEqual(['new']);
    await program.do('leave');
    await broker.send(`${group}-1`, ['later']);
    await join();
    expect(await read(program, 1, signal)).toEqual(['later']);
  });
});

describe.each(CLIENTS.python.filter(({ name }) => name === 'confluent-kafka'))('$name', (client) => {
  test('changes a live group with the cooperative-sticky assignor, and back', async ({ signal }) => {
    const topic = 'cooperative';
    await broker.create(topic, 6);
    const reading = new GroupReading(broker, topic, 6, signal);
    const [first, second, third] = [started(client), started(client), started(client)];
    const classic = { group: topic, topic, strategy: 'cooperative-sticky' };
    await first.do('join', classic);
    await reading.untilShared(first);
    // from the second rebalance on, librdkafka's assignments have user data
    await second.do('join', classic);
    await reading.untilShared(first, second);
    await third.do('join', { group: topic, topic, protocol: 'consumer' });
    await reading.untilShared(first, second, third);
    expect(await protocolsIn(topic)).toEqual(['classic', 'classic', 'consumer']);
    await third.do('leave');
    await reading.untilShared(first, second);
    await reading.untilAllRead(first, second);
    expect(await protocolsIn(topic)).toBe('a classic group');
  });

  test('copies each record once with offsets in transactions, while members join and leave', async ({ signal }) => {
    const [topic, copies] = ['originals', 'copies'];
    await broker.create(topic, PARTITIONS);
    await broker.create(copies, 1);
    const reading = new GroupReading(broker, topic, PARTITIONS, signal);
    const [first, second] = [started(client), started(client)];
    const member = { group: topic, topic, protocol: 'consumer', copy_to: copies };
    await first.do('join', { ...member, transactional_id: 'first' });
    await reading.untilShared(first);
    await second.do('join', { ...member, transactional_id: 'second' });
    await reading.untilShared(first, second);
    expect(await protocolsIn(topic)).toEqual(['consumer', 'consumer']);
    await first.do('leave');
    await reading.untilShared(second);
    await reading.untilAllRead(second);

    await broker.send(copies, ['end']);
    const checker = started(client);
    await checker.do('join', { group: copies, topic: copies, protocol: 'consumer' });
    const copied: string[] = [];
    while (copied.at(-1) !== 'end') copied.push(...(await read(checker, 1, signal)));
    expect(copied.sort()).toEqual([...reading.sent, 'end'].sort());
  });
});

test('members of all clients keep their membership when the broker is killed with -9', async ({ signal }) => {
  const topic = 'killed';
  await broker.create(topic, SUPPORTING_CLIENTS.length);
  const programs = SUPPORTING_CLIENTS.map(started);
  await Promise.all(programs.map((one) => one.do('join', { group: topic, topic, protocol: 'consumer' })));
  await new GroupReading(broker, topic, programs.length, signal).untilShared(...programs);
  const before = await describeGroup(topic);
  await broker.disconnect();
  await node.restart();
  broker = new Broker(broker.address);
  await broker.connect();
  await broker.send(
    topic,
    programs.map(() => 'after'),
  );
  const readUntilAfter = async (program: Program): Promise<void> => {
    while (!(await read(program, 1, signal)).includes('after'));
  };
  await Promise.all(programs.map(readUntilAfter));
  const assignments = ({ members }: typeof before) => new Map(members.map((one) => [one.memberId, one.assignment]));
  expect(assignments(await describeGroup(topic))).toEqual(assignments(before));
});

function started(client: Client): Program {
  const program = client.start(broker.address);
  onTestFinished(() => program.end());
  return program;
}

async function describeGroup(group: string) {
  const wire = new WireClient({ prefix: '', port: () => node.port, isOriginal: false, interrupt: async () => {} });
  const request = { groupIds: [group], includeAuthorizedOperations: false };
  return (await wire.call('any', ConsumerGroupDescribe, request).finally(() => wire.close())).groups[0];
}

async function protocolsIn(group: string): Promise<string[] | string> {
  const { errorCode, members } = await describeGroup(group);
  if (errorCode === GROUP_ID_NOT_FOUND) return 'a classic group';
  return members.map(({ memberType }) => MEMBER_TYPES[memberType]).sort();
}

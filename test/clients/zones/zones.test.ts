/** Real Kafka clients on three nodes in three zones, with `replicasInLeaderZone`. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { until } from '../../support/wait.ts';
import { Broker } from '../kafka-clients/broker.ts';
import { CLIENTS, type Client } from '../kafka-clients/clients.ts';
import { read } from '../kafka-clients/group-reading.ts';
import type { Program } from '../kafka-clients/program.ts';

const PARTITIONS = 12;

interface Member {
  readonly group: string;
  readonly protocol: string;
  /** The node in its zone. */
  readonly node: number;
  readonly program: Program;
}

let folder: string;
let cluster: ClusterNodes;
let broker: Broker;
let rounds = 0;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'robust-zones-'));
  const sets = ['brokers.kafka.replicasInLeaderZone=true', 'brokers.kafka.groupConsumerHeartbeatIntervalMs=1000'];
  cluster = new ClusterNodes({ folder, sets, setsOf: (id) => [`node.zone=zone-${id}`] });
  await cluster.begin();
  await cluster.allUp();
  broker = new Broker(`127.0.0.1:${cluster.portsOf(1).kafka}`);
  await broker.connect();
});

afterAll(async () => {
  await broker?.disconnect();
  await cluster.close();
  await rm(folder, { recursive: true });
});

test.for(Object.values(CLIENTS).flat())('$name works with unused replica ids', async (client, { signal }) => {
  const topic = client.name.replaceAll(/\W+/g, '-');
  const program = started(client);
  await create(topic, 3);
  expect(await program.do('topics')).toContain(topic);
  await program.do('produce', { topic, values: ['a', 'b', 'c'], codec: 'none', idempotent: false });
  await program.do('join', { group: topic, topic });
  expect((await read(program, 3, signal)).sort()).toEqual(['a', 'b', 'c']);
  await program.do('leave');
});

test("Kafka's tools work with unused replica ids", async () => {
  const program = started(CLIENTS.java[0]);
  const tool = (name: string, ...args: string[]) =>
    program.do('tool', {
      class: `org.apache.kafka.tools.${name}`,
      words: ['--bootstrap-server', broker.address, ...args],
      input: '',
    });
  const topics = (...args: string[]) => tool('TopicCommand', '--topic', 'tool', ...args);
  await topics('--create', '--partitions', '1', '--replication-factor', '3', '--config', 'min.insync.replicas=2');
  await topics('--alter', '--partitions', '2');
  for (const partition of [0, 1]) await cluster.portOf('tool', partition);
  expect(await topics('--describe')).toMatch(/ReplicationFactor: 3.*Leader: (\d)\s+Replicas: \1,4,5\s+Isr: \1,4,5/s);
  for (const problem of ['under-replicated', 'unavailable', 'under-min-isr'])
    expect(await topics('--describe', `--${problem}-partitions`)).not.toContain('Partition:');
  expect(await tool('LogDirsCommand', '--describe')).toContain('"broker":3');
  expect(await tool('GetOffsetShell', '--topic', 'tool')).toContain('tool:1:0');
  expect(
    await tool('LeaderElectionCommand', '--election-type', 'preferred', '--topic', 'tool', '--partition', '0'),
  ).toContain('Valid replica already elected');
  const plan = join(folder, 'plan.json');
  const partitions = [0, 1].map((partition) => ({ topic: 'tool', partition, replicas: [1, 2] }));
  await writeFile(plan, JSON.stringify({ version: 1, partitions }));
  await tool('reassign.ReassignPartitionsCommand', '--execute', '--reassignment-json-file', plan);
  await expect.poll(() => topics('--describe'), { timeout: 30_000 }).toContain('ReplicationFactor: 2');
});

test.for([CLIENTS.java[0], CLIENTS.python[0]])(
  '$name reads in its own zone with both protocols, also after a failover',
  async (client, { signal }) => {
    const topic = `local-${client.name.replaceAll(' ', '-')}`;
    await create(topic, PARTITIONS);
    const members = ['classic', 'consumer'].flatMap((protocol) =>
      cluster.ids.map((node): Member => ({ group: `${topic}-${protocol}`, protocol, node, program: started(client) })),
    );
    const joinGroup = ({ program, group, protocol, node }: Member) =>
      program.do('join', { group, topic, protocol, rack: `zone-${node}` });
    await Promise.all(members.map(joinGroup));
    await untilLocal(topic, members, PARTITIONS, signal);

    const inLostZone = members.filter(({ node }) => node === 3);
    await Promise.all(inLostZone.map(({ program }) => program.do('leave')));
    await cluster.node(3).kill();
    await untilLeaders(topic, [1, 2]);
    await untilLocal(
      topic,
      members.filter(({ node }) => node !== 3),
      PARTITIONS,
      signal,
    );

    // members in a zone without brokers still get their share
    await Promise.all(inLostZone.map(joinGroup));
    await untilLocal(topic, members, (PARTITIONS * 2) / 3, signal);
    expect(await fetchedBytes('other', [1, 2])).toBeGreaterThan(0);

    await cluster.start(3);
    await cluster.allUp();
    await cluster.command(1, 'cluster', 'balance');
    await untilLeaders(topic, [1, 2, 3]);
    await untilLocal(topic, members, PARTITIONS, signal);
    const [same, other] = [await fetchedBytes('same'), await fetchedBytes('other')];
    await untilLocal(topic, members, PARTITIONS, signal);
    expect(await fetchedBytes('same')).toBeGreaterThan(same);
    expect(await fetchedBytes('other')).toBe(other);
  },
);

function started(client: Client): Program {
  const program = client.start(broker.address);
  onTestFinished(() => program.end());
  return program;
}

async function create(topic: string, partitions: number): Promise<void> {
  await broker.create(topic, partitions);
  await untilLeaders(topic, cluster.ids);
}

/** Waits until these nodes lead equal parts of the topic. */
async function untilLeaders(topic: string, nodes: readonly number[]): Promise<void> {
  await until(`${topic} to be spread over ${nodes}`, async () => {
    const leaders = await leadersOf(topic);
    return (
      nodes.every((node) => leaders.filter((one) => one === node).length * nodes.length === leaders.length) ||
      `${leaders}`
    );
  });
}

async function leadersOf(topic: string): Promise<number[]> {
  const { stdout } = await promisify(execFile)('kcat', ['-b', broker.address, '-L', '-J', '-t', topic]);
  return JSON.parse(stdout).topics[0].partitions.map(({ leader }) => leader);
}

/** Sends rounds of one record per partition, until each group shares a round evenly and reads `count` of it locally. */
async function untilLocal(
  topic: string,
  members: readonly Member[],
  count: number,
  signal: AbortSignal,
): Promise<void> {
  const leaders = await leadersOf(topic);
  const groups = [...Map.groupBy(members, ({ group }) => group).values()];
  for (;;) {
    const round = rounds++;
    const values = leaders.map((_, partition) => `${round} ${partition}`);
    await broker.send(topic, values);
    const results = await Promise.all(groups.map((group) => readersOf(values, group, signal)));
    const share = (PARTITIONS * groups.length) / members.length;
    const isExpected = (readers: number[]): boolean =>
      readers.filter((node, partition) => node === leaders[partition]).length === count &&
      members.every(({ node }) => readers.filter((reader) => reader === node).length === share);
    if (results.every(isExpected)) return;
  }
}

/** For each value, the node in whose zone it was read. */
async function readersOf(values: readonly string[], group: readonly Member[], signal: AbortSignal): Promise<number[]> {
  const readers = new Map<string, number>();
  const poll = async ({ program, node }: Member): Promise<void> => {
    for (const value of (await program.do('read', { count: PARTITIONS, ms: 500 })) as string[])
      readers.set(value, node);
  };
  while (!values.every((value) => readers.has(value))) {
    signal.throwIfAborted();
    await Promise.all(group.map(poll));
  }
  return values.map((value) => readers.get(value) ?? 0);
}

async function fetchedBytes(zone: string, ids = cluster.ids): Promise<number> {
  const line = new RegExp(`^robust_kafka_fetched_bytes_total\\{.*zone="${zone}".*} (\\d+)`, 'm');
  const pages = await Promise.all(ids.map((id) => cluster.admin(id, 'GET', '/metrics')));
  return pages.reduce((sum, page) => sum + Number(line.exec(page)?.[1]), 0);
}

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, inject, onTestFinished, test } from 'vitest';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { startJava } from './clients.ts';
import type { Program } from './program.ts';

/** The tools' classes, by the name of their launch script. */
const TOOLS = {
  'kafka-configs': 'kafka.admin.ConfigCommand',
  'kafka-console-consumer': 'org.apache.kafka.tools.consumer.ConsoleConsumer',
  'kafka-console-producer': 'org.apache.kafka.tools.ConsoleProducer',
  'kafka-consumer-groups': 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
  'kafka-delete-records': 'org.apache.kafka.tools.DeleteRecordsCommand',
  'kafka-get-offsets': 'org.apache.kafka.tools.GetOffsetShell',
  'kafka-log-dirs': 'org.apache.kafka.tools.LogDirsCommand',
  'kafka-metadata-quorum': 'org.apache.kafka.tools.MetadataQuorumCommand',
  'kafka-producer-perf-test': 'org.apache.kafka.tools.ProducerPerformance',
  'kafka-topics': 'org.apache.kafka.tools.TopicCommand',
  'kafka-transactions': 'org.apache.kafka.tools.TransactionsCommand',
};

const broker = inject('kafka');
const bootstrapArgs = ['--bootstrap-server', broker];
let program: Program;

beforeAll(() => {
  program = startJava(broker);
});

afterAll(() => program.end());

/** Returns the tool's output. @throws if it does not exit with 0 */
async function kafkaTool(tool: keyof typeof TOOLS, words: readonly string[], input = ''): Promise<string> {
  return String(await program.do('tool', { class: TOOLS[tool], words, input }));
}

const create = (topic: string, ...words: string[]): Promise<string> =>
  kafkaTool('kafka-topics', [...bootstrapArgs, '--create', '--topic', topic, ...words]);

const produce = (topic: string, ...lines: string[]): Promise<string> =>
  kafkaTool('kafka-console-producer', [...bootstrapArgs, '--topic', topic], lines.map((line) => `${line}\n`).join(''));

describe('the tools of Apache Kafka', () => {
  test('kafka-topics creates, describes, extends and deletes a topic', async () => {
    await create('tool', '--partitions', '3', '--config', 'retention.ms=60000');
    await kafkaTool('kafka-topics', [...bootstrapArgs, '--alter', '--topic', 'tool', '--partitions', '5']);
    const described = await kafkaTool('kafka-topics', [...bootstrapArgs, '--describe', '--topic', 'tool']);
    expect(described).toMatch(/PartitionCount: 5\s+ReplicationFactor: 1/);
    expect(described).toMatch(/retention\.ms=60000/);
    await expect(create('tool')).rejects.toThrow(/exists already|already exists/);
    await kafkaTool('kafka-topics', [...bootstrapArgs, '--delete', '--topic', 'tool']);
    expect(await kafkaTool('kafka-topics', [...bootstrapArgs, '--list'])).not.toMatch(/^tool$/m);
  });

  test('kafka-topics describes topics in pages', async () => {
    for (const topic of ['tool-paged-a', 'tool-paged-b']) await create(topic, '--partitions', '3');
    const words = ['--describe', '--topic', 'tool-paged-.*', '--partition-size-limit-per-response', '2'];
    const described = await kafkaTool('kafka-topics', [...bootstrapArgs, ...words]);
    const partitions = [...described.matchAll(/tool-paged-(\w)\s+Partition: (\d)\s+Leader: 1/g)];
    expect(partitions.map(([, topic, index]) => topic + index).sort()).toEqual(['a0', 'a1', 'a2', 'b0', 'b1', 'b2']);
  });

  test('kafka-metadata-quorum describes the quorum of a single node', async () => {
    const status = await kafkaTool('kafka-metadata-quorum', [...bootstrapArgs, 'describe', '--status']);
    expect(status).toMatch(
      /LeaderId:\s+1\n.*HighWatermark:\s+[1-9]\d*\nMaxFollowerLag:\s+0\n.*CurrentVoters:\s+\[\{"id": 1\b/s,
    );
    const replication = await kafkaTool('kafka-metadata-quorum', [...bootstrapArgs, 'describe', '--replication']);
    expect(replication).toMatch(/^1\s.*\sLeader/m);
  });

  test('kafka-configs alters and describes configs', async () => {
    await create('tool-configs');
    const topic = ['--entity-type', 'topics', '--entity-name', 'tool-configs'];
    await kafkaTool('kafka-configs', [...bootstrapArgs, ...topic, '--alter', '--add-config', 'retention.ms=60000']);
    expect(await kafkaTool('kafka-configs', [...bootstrapArgs, ...topic, '--describe'])).toContain(
      'retention.ms=60000',
    );
    await kafkaTool('kafka-configs', [...bootstrapArgs, ...topic, '--alter', '--delete-config', 'retention.ms']);
    expect(await kafkaTool('kafka-configs', [...bootstrapArgs, ...topic, '--describe'])).not.toContain('retention.ms');
  });

  test('kafka-delete-records deletes records, and kafka-get-offsets sees what is left', async () => {
    await produce('tool-trimmed', 'a', 'b', 'c');
    const partitions = [{ topic: 'tool-trimmed', partition: 0, offset: 2 }];
    const dir = await mkdtemp(join(tmpdir(), 'robust-kafka-tools-'));
    onTestFinished(() => rm(dir, { recursive: true }));
    await writeFile(join(dir, 'offsets.json'), JSON.stringify({ version: 1, partitions }));
    await kafkaTool('kafka-delete-records', [...bootstrapArgs, '--offset-json-file', join(dir, 'offsets.json')]);
    const offsets = ['--topic', 'tool-trimmed', '--time'];
    expect(await kafkaTool('kafka-get-offsets', [...bootstrapArgs, ...offsets, 'earliest'])).toContain(
      'tool-trimmed:0:2',
    );
    expect(await kafkaTool('kafka-get-offsets', [...bootstrapArgs, ...offsets, 'latest'])).toContain(
      'tool-trimmed:0:3',
    );
  });

  test('kafka-console-consumer reads in a group, and kafka-consumer-groups lists, describes, resets and deletes it', async () => {
    const group = ['--group', 'tool-group'];
    const read = async (): Promise<string[]> => {
      const words = ['--topic', 'tool-read', '--from-beginning', '--max-messages', '2'];
      const printed = await kafkaTool('kafka-console-consumer', [...bootstrapArgs, ...group, ...words]);
      return printed.split('\n').filter((line) => line.startsWith('line'));
    };
    await produce('tool-read', 'line 0', 'line 1', 'line 2', 'line 3');
    expect(await read()).toEqual(['line 0', 'line 1']);
    expect(await kafkaTool('kafka-consumer-groups', [...bootstrapArgs, '--list'])).toMatch(/^tool-group$/m);
    const describe = ['--describe', ...group];
    // The columns are group, topic, partition, committed offset, end offset and lag.
    expect(await kafkaTool('kafka-consumer-groups', [...bootstrapArgs, ...describe])).toMatch(
      /tool-group +tool-read +0 +2 +4 +2/,
    );
    expect(await read()).toEqual(['line 2', 'line 3']);
    const toOne = ['--reset-offsets', ...group, '--topic', 'tool-read', '--to-offset', '1', '--execute'];
    await kafkaTool('kafka-consumer-groups', [...bootstrapArgs, ...toOne]);
    expect(await read()).toEqual(['line 1', 'line 2']);
    await kafkaTool('kafka-consumer-groups', [...bootstrapArgs, '--delete', ...group]);
    expect(await kafkaTool('kafka-consumer-groups', [...bootstrapArgs, '--list'])).not.toMatch(/^tool-group$/m);
  });

  test('kafka-console-consumer decodes the commits, members and tombstones in __consumer_offsets', async () => {
    const group = 'tool-monitored';
    await produce('tool-watched', 'a', 'b');
    const words = ['--topic', 'tool-watched', '--from-beginning', '--max-messages', '2', '--group', group];
    await kafkaTool('kafka-console-consumer', [...bootstrapArgs, ...words, '--consumer-property', 'client.id=watched']);
    await kafkaTool('kafka-consumer-groups', [...bootstrapArgs, '--delete', '--group', group]);
    const decoded = async (formatter: string, idleMs: number) => {
      const printed = await kafkaTool('kafka-console-consumer', [
        ...[...bootstrapArgs, '--topic', '__consumer_offsets', '--from-beginning', '--timeout-ms', `${idleMs}`],
        ...['--formatter', `org.apache.kafka.tools.consumer.${formatter}`],
      ]);
      const records = printed.match(/\{"key":.*?(\}\}\}|"value":null\})/g) ?? [];
      return records.map((json) => JSON.parse(json)).filter(({ key }) => key.data.group === group);
    };
    // the tool stops after an idle period, which on a busy machine may be before the first record
    const untilDeleted = async (formatter: string, idleMs = 1500) => {
      const records = await decoded(formatter, idleMs);
      return records.at(-1)?.value === null || idleMs > 20_000 ? records : untilDeleted(formatter, 2 * idleMs);
    };
    const key = { data: { group, topic: 'tool-watched', partition: 0 } };
    expect((await untilDeleted('OffsetsMessageFormatter')).slice(-2)).toMatchObject([
      { key, value: { data: { offset: 2, metadata: '', commitTimestamp: expect.closeTo(Date.now(), -6) } } },
      { key, value: null },
    ]);
    const member = { clientId: 'watched', clientHost: '/127.0.0.1', rebalanceTimeout: 300_000, sessionTimeout: 45_000 };
    const states = (await untilDeleted('GroupMetadataMessageFormatter')).map(({ value }) => value?.data).slice(-3);
    expect(states).toMatchObject([
      { protocolType: 'consumer', generation: 1, protocol: 'range', members: [member] },
      { protocolType: 'consumer', generation: 2, protocol: null, leader: null, members: [] },
      undefined,
    ]);
    const [{ memberId, subscription, assignment }] = states[0].members;
    expect(states[0].leader).toBe(memberId);
    for (const bytes of [subscription, assignment]) expect(atob(bytes)).toContain('tool-watched');
  });

  test('kafka-log-dirs says how large a topic is', async () => {
    await produce('tool-stored', 'a');
    const printed = await kafkaTool('kafka-log-dirs', [...bootstrapArgs, '--describe', '--topic-list', 'tool-stored']);
    expect(printed).toMatch(/"partition":"tool-stored-0","size":[1-9]/);
  });

  test('kafka-producer-perf-test gets all of its records acknowledged', async () => {
    const report = await kafkaTool('kafka-producer-perf-test', [
      ...['--topic', 'tool-perf', '--num-records', '20000', '--record-size', '1024', '--throughput', '-1'],
      ...['--producer-props', 'acks=all', `bootstrap.servers=${broker}`],
    ]);
    expect(report).toMatch(/20000 records sent/);
  });
});

test('kafka-metadata-quorum describes three nodes', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-kafka-tools-'));
  const nodes = new ClusterNodes({ folder, sets: [] });
  onTestFinished(async () => {
    await nodes.kill();
    await rm(folder, { recursive: true, force: true });
  });
  await nodes.begin();
  const describe = ['--bootstrap-server', `127.0.0.1:${nodes.portsOf(2).kafka}`, 'describe'];
  const replication = await kafkaTool('kafka-metadata-quorum', [...describe, '--replication']);
  expect(replication.match(/Leader|Follower|Observer/g)).toEqual(['Leader', 'Follower', 'Follower']);
  const status = await kafkaTool('kafka-metadata-quorum', [...describe, '--status']);
  for (const id of nodes.ids) expect(status).toContain(`META://127.0.0.1:${nodes.portsOf(id).meta}`);
});

test('kafka-transactions shows what a transactional producer has done', async () => {
  const words = ['--topic', 'tool-tx', '--num-records', '10', '--record-size', '10', '--throughput', '-1'];
  await kafkaTool('kafka-producer-perf-test', [
    ...words,
    '--transactional-id',
    'tool-tx',
    '--producer-props',
    `bootstrap.servers=${broker}`,
  ]);
  expect(await kafkaTool('kafka-transactions', [...bootstrapArgs, 'list'])).toMatch(/tool-tx.*Commit/);
  expect(
    await kafkaTool('kafka-transactions', [...bootstrapArgs, 'describe', '--transactional-id', 'tool-tx']),
  ).toMatch(/tool-tx.*Commit/);
  expect(
    await kafkaTool('kafka-transactions', [
      ...bootstrapArgs,
      'describe-producers',
      '--topic',
      'tool-tx',
      '--partition',
      '0',
    ]),
  ).toMatch(/\b9\b.*None/);
});

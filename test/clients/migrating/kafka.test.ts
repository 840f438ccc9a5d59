import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import kafkajs from 'kafkajs';
import { expect, onTestFailed, onTestFinished, test } from 'vitest';
import { codeBlocksOf, onLoopback } from '../../support/manual-section.ts';
import { kafkaJars, startApacheKafka } from '../../support/servers/apache-kafka.ts';
import { Daemon } from '../../support/servers/daemon.ts';
import { until } from '../../support/wait.ts';
import { connectKafka } from '../access/kafka-client.ts';
import { SMALL_JVM } from '../kafka-clients/program.ts';
import { startRobust } from '../kafka-clients/start-broker.ts';
import { Terminal } from './terminal.ts';

const SCRIPTS = {
  'connect-mirror-maker.sh': 'org.apache.kafka.connect.mirror.MirrorMaker',
  'kafka-consumer-groups.sh': 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
  'kafka-get-offsets.sh': 'org.apache.kafka.tools.GetOffsetShell',
};
const topic = 'orders';
const PARTITIONS = [0, 1, 2];
const FIRST_TIMESTAMP = Date.now() - 3_600_000;

test('"From Kafka": groups continue on RobustMQ without missing a record, also after kill -9 of the node', async () => {
  const terminal = await Terminal.open();
  const [source, target] = await Promise.all([started(startApacheKafka()), started(startRobust())]);
  const ports = { 'kafka.example.com:9092': source.port, 'robust.example.com:9092': target.port };
  const blocks = codeBlocksOf('reference/operations/migrating.md', 'From Kafka with MirrorMaker 2').map(({ text }) =>
    onLoopback(text, ports),
  );
  expect(blocks).toHaveLength(4);
  const [properties, startMirror, describeGroup, getOffsets] = blocks;
  await writeFile(join(terminal.folder, 'mm2.properties'), properties);
  for (const [name, main] of Object.entries(SCRIPTS))
    await terminal.install(name, `java ${SMALL_JVM.join(' ')} -Xmx512m -cp '${kafkaJars('mirror-maker')}/*' ${main}`);

  // Deleted records, transaction markers and aborted records make the offsets of the two brokers differ.
  const [kafka, robust] = [clientOf(source.port), clientOf(target.port)];
  const admin = await connected(kafka.admin());
  const configEntries = [{ name: 'retention.ms', value: '86400000' }];
  await admin.createTopics({ waitForLeaders: false, topics: [{ topic, numPartitions: 3, configEntries }] });
  const producer = await connected(kafka.producer({ transactionalId: 'shop', maxInFlightRequests: 1 }));
  const send = async (from: number, to: number, end: 'commit' | 'abort' = 'commit') => {
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: records(from, to) });
    await transaction[end]();
  };
  await send(0, 10);
  const raw = await connectKafka({ kafka: source.port }, undefined);
  onTestFinished(() => raw.close());
  const partitions = PARTITIONS.map((partitionIndex) => ({ partitionIndex, offset: 10 }));
  await raw.call('DeleteRecords', { topics: [{ name: topic, partitions }], timeoutMs: 30_000 });
  await send(10, 100);
  await send(900, 905, 'abort');
  await send(100, 200);
  await read(kafka, 'audit', 150, { commits: true });
  await read(kafka, 'billing', 200, { commits: true });

  const mirror = new Daemon(terminal.daemon(startMirror));
  onTestFinished(() => mirror.kill());
  onTestFailed(() => console.log(mirror.log));
  await mirror.restart();
  const robustAdmin = await connected(robust.admin());
  const positionsOf = async (groupId: string) =>
    (await robustAdmin.fetchOffsets({ groupId, topics: [topic] }))[0].partitions.map(({ offset }) => Number(offset));
  await until('the position of billing', async () => {
    const positions = `${await positionsOf('billing')}`;
    return positions === '190,190,190' || positions;
  });
  expect((await terminal.run(describeGroup)).match(/^billing +orders +\d +190 +190 +0 /gm)).toHaveLength(3);

  await target.restart();
  await send(200, 300);
  expect(await read(robust, 'billing', 300)).toEqual(records(200, 300));
  // this group was behind, so it has an earlier position or none
  const audited = await read(robust, 'audit', 300);
  expect(audited.filter(({ value }) => Number(value) >= 150)).toEqual(records(150, 300));

  expect(await terminal.run(getOffsets)).toBe('orders:0:290\norders:1:290\norders:2:290\n');
  await mirror.kill();
  await (await connected(robust.producer({ idempotent: true }))).send({ topic, messages: records(300, 310) });
  expect(await read(robust, 'new', 310)).toEqual(records(10, 310));
  const resource = { type: kafkajs.ConfigResourceTypes.TOPIC, name: topic, configNames: ['retention.ms'] };
  const { resources } = await (await connected(robust.admin())).describeConfigs({ resources: [resource] });
  expect(resources[0].configEntries).toMatchObject([{ configValue: '86400000' }]);
});

/** The records numbered `from` up to `to` of each partition. */
function records(from: number, to: number) {
  const numbers = Array.from({ length: to - from }, (_, i) => from + i);
  return PARTITIONS.flatMap((partition) =>
    numbers.map((n) => ({
      partition,
      key: `key-${n}`,
      value: `${n}`,
      headers: { n: `${n}` },
      timestamp: `${FIRST_TIMESTAMP + n}`,
    })),
  );
}

/** Reads in a group until each partition has reached the record before `end`, and commits that position if asked. */
async function read(kafka, groupId: string, end: number, { commits = false } = {}) {
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 });
  const seen = PARTITIONS.map(() => []);
  const positions = [];
  try {
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({
      autoCommit: false,
      async eachMessage({ partition, message: { key, value, headers, timestamp, offset } }) {
        if (positions.some((one) => one.partition === partition)) return;
        seen[partition].push({
          partition,
          key: `${key}`,
          value: `${value}`,
          headers: { n: `${headers.n}` },
          timestamp,
        });
        if (`${value}` === `${end - 1}`) positions.push({ topic, partition, offset: `${Number(offset) + 1}` });
      },
    });
    await until(`${groupId} to read up to ${end}`, () => positions.length === PARTITIONS.length);
    if (commits) await consumer.commitOffsets(positions);
  } finally {
    await consumer.disconnect();
  }
  return seen.flat();
}

function clientOf(port: number) {
  const retry = { retries: 30, maxRetryTime: 1000 };
  return new kafkajs.Kafka({ brokers: [`127.0.0.1:${port}`], retry, logLevel: kafkajs.logLevel.NOTHING });
}

async function connected(client) {
  await client.connect();
  onTestFinished(() => client.disconnect());
  return client;
}

async function started(starting) {
  onTestFinished(async () => (await starting).stop());
  return starting;
}

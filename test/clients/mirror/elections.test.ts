import { expect, onTestFinished, test } from 'vitest';
import { Clients } from '../../support/clients.ts';
import { startApacheKafkaCluster } from '../../support/servers/apache-kafka.ts';
import { eventually } from '../../support/wait.ts';
import { untilEqual } from './logs.ts';
import { positionsOf, recordsOf } from './readers.ts';
import { following, mirrorsOf, startNodes } from './sides.ts';
import { keys, Writer } from './writer.ts';

const SETTINGS = {
  'auto.create.topics.enable': false,
  'broker.session.timeout.ms': 9000,
  'offsets.topic.replication.factor': 3,
  'unclean.leader.election.enable': true,
  'unclean.leader.election.interval.ms': 1000,
};
const REPLICAS = { clean: [1, 2, 3], unclean: [2, 1] };

test('a mirror follows the elections of three Apache Kafka brokers, and stops after an unclean one', async () => {
  const brokers = await startApacheKafkaCluster(3, { settings: SETTINGS });
  for (const broker of brokers) onTestFinished(() => broker.stop());
  const [first, second, third] = brokers;
  using admin = await Writer.open(third.port);
  const topics = Object.entries(REPLICAS).map(([name, brokerIds]) => ({
    name,
    numPartitions: -1,
    replicationFactor: -1,
    assignments: [{ partitionIndex: 0, brokerIds }],
  }));
  await admin.call('CreateTopics', { topics, timeoutMs: 60_000 });
  const nodes = await startNodes(1, [following(first, '*')]);
  const port = nodes.port('kafka');
  const source = new Clients({ ...nodes.portsOf(1), kafka: third.port });
  const writeAndCompare = async (topic: string, prefix: string): Promise<void> => {
    await source.kcatPublish(topic, keys(prefix, 10));
    await untilEqual(topic, third.port, port, (side) => recordsOf(side, topic));
  };
  for (const { name } of topics) await writeAndCompare(name, 'on-all');
  await source.kcatGroup('readers', 'clean', '%o\n');

  // also the mirror's only bootstrap server
  process.kill(first.pid, 'SIGKILL');
  for (const { name } of topics) await writeAndCompare(name, 'without-first');
  const copied = await recordsOf(port, 'unclean');

  // while the node is paused, the source loses ten records and grows past the copy's end
  await nodes.node(1).pause();
  process.kill(second.pid, 'SIGKILL');
  await first.restart();
  await source.kcatPublish('unclean', keys('diverged', 30));
  nodes.node(1).resume();
  const cause = async () => (await mirrorsOf(nodes)).find(({ topic }) => topic === 'unclean')?.stop?.cause;
  expect(await eventually(cause, Boolean, 120_000)).toBe('truncated');
  expect(await recordsOf(port, 'unclean')).toEqual(copied);

  await writeAndCompare('clean', 'without-second');
  await source.kcatGroup('readers', 'clean', '%o\n');
  await nodes.command(1, 'mirror', 'promote', 'clean');
  expect(await positionsOf(port, 'readers')).toEqual(['clean 0 30 null']);
});

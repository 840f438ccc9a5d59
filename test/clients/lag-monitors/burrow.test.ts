import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { shardOf } from '@robustmq/broker-common/internal/topics';
import kafkajs from 'kafkajs';
import { onTestFailed, onTestFinished, test } from 'vitest';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { freePort } from '../../support/free-port.ts';
import { codeBlocksOf, onLoopback } from '../../support/manual-section.ts';
import { Daemon } from '../../support/servers/daemon.ts';
import { until } from '../../support/wait.ts';
import { startRobust } from '../kafka-clients/start-broker.ts';

/** Installed by tools/install/burrow.sh. */
const BURROW = join(import.meta.dirname, '../../../.cache/burrow/usr/bin/Burrow');
const topic = 'orders';
const PARTITIONS = [0, 1, 2];
/**
 * Burrow opens the 16 partitions of `__consumer_offsets` in order, and exits if a broker fails before it is done. Once
 * it reports a group in the last partition, the test can kill a node.
 */
const groupId = Array.from({ length: 200 }, (_, n) => `billing-${n}`).find((id) => shardOf(Buffer.from(id), 16) === 15);

test('Burrow starts before the first group, and follows its lag across kill -9 of the node', async () => {
  const node = await startRobust();
  onTestFinished(() => node.stop());
  const shop = await openShop([node.port]);
  const burrow = await startBurrow(node.port);
  await shop.produce(10);
  await shop.commit([3, 7, 10]);
  await burrow.untilLag([7, 3, 0]);

  await node.restart();
  await shop.produce(5);
  await burrow.untilLag([12, 8, 5]);
  await shop.commit([14, 14, 15]);
  await burrow.untilLag([1, 1, 0]);
});

test('Burrow follows the lag on three nodes when one is killed', async () => {
  const folder = await temporaryFolder();
  const nodes = new ClusterNodes({ folder, sets: [] });
  onTestFinished(() => nodes.kill());
  await nodes.begin();
  const shop = await openShop(nodes.ids.map((id) => nodes.portsOf(id).kafka));
  await shop.produce(10);
  await shop.commit([3, 7, 10]);
  const burrow = await startBurrow(nodes.portsOf(1).kafka);
  await burrow.untilLag([7, 3, 0]);

  await nodes.node(3).kill();
  await shop.produce(5);
  await shop.commit([14, 14, 15]);
  await burrow.untilLag([1, 1, 0]);
});

/** Creates the topic. `commit` sets the positions of the group, as one of its members. */
async function openShop(ports: readonly number[]) {
  const retry = { retries: 100, maxRetryTime: 500 };
  const brokers = ports.map((port) => `127.0.0.1:${port}`);
  const kafka = new kafkajs.Kafka({ brokers, retry, logLevel: kafkajs.logLevel.NOTHING });
  const using = async (client, use) => {
    await client.connect();
    await use(client).finally(() => client.disconnect());
  };
  await using(kafka.admin(), (admin) =>
    admin.createTopics({ waitForLeaders: false, topics: [{ topic, numPartitions: 3 }] }),
  );
  return {
    produce(count: number) {
      const messages = PARTITIONS.flatMap((partition) => Array(count).fill({ partition, value: 'x' }));
      return using(kafka.producer({ idempotent: true, retry }), (producer) => producer.send({ topic, messages }));
    },
    commit: (offsets: readonly number[]) =>
      using(kafka.consumer({ groupId, retry, maxWaitTimeInMs: 100 }), async (consumer) => {
        await consumer.subscribe({ topic });
        await consumer.run({ autoCommit: false, eachMessage: async () => {} });
        await consumer.commitOffsets(offsets.map((offset, partition) => ({ topic, partition, offset: `${offset}` })));
      }),
  };
}

/** Runs Burrow with the configuration in the manual. */
async function startBurrow(kafkaPort: number) {
  const folder = await temporaryFolder();
  const [port, zooKeeperPort] = [await freePort(), await freePort()];
  // Burrow insists on a ZooKeeper address, but with the root path `/` only its notifiers need an answer
  const zooKeeper = createServer((socket) => socket.on('error', () => {}).resume()).listen(zooKeeperPort, '127.0.0.1');
  onTestFinished(() => void zooKeeper.close());
  await once(zooKeeper, 'listening');
  const [{ text }] = codeBlocksOf('reference/protocols/kafka.md', 'Lag monitors and `__consumer_offsets`');
  const config = [
    `[general]\npidfile = "${folder}/pid"`,
    '[logging]\nlevel = "error"',
    `[zookeeper]\nservers = ["127.0.0.1:${zooKeeperPort}"]\nroot-path = "/"`,
    `[httpserver.default]\naddress = "127.0.0.1:${port}"`,
    onLoopback(text, { 'robust.example.com:9092': kafkaPort }),
  ];
  await writeFile(join(folder, 'burrow.toml'), config.join('\n'));
  const burrow = new Daemon([BURROW, '--config-dir', folder]);
  onTestFinished(() => burrow.kill());
  onTestFailed(() => console.log(burrow.log));
  await burrow.restart();
  const get = async (path: string) => (await fetch(`http://127.0.0.1:${port}/v3/kafka/robust/${path}`)).json();
  await until('Burrow to list the topic', async () => (await get('topic')).topics.includes(topic));
  return {
    untilLag: (expected: readonly number[]) =>
      until(`the lag ${expected}`, async () => {
        const answer = await get(`consumer/${groupId}`);
        const lags = answer.topics?.[topic]?.map((partition) => partition['current-lag']);
        return `${lags}` === `${expected}` || JSON.stringify(lags ?? answer);
      }),
  };
}

async function temporaryFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'robust-lag-monitors-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  return folder;
}

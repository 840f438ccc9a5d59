import { execFile } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Clients } from '../../support/clients.ts';
import { BIN } from '../../support/server-process.ts';
import type { ApacheKafka } from '../../support/servers/apache-kafka.ts';
import { whileWriting } from './load.ts';
import { Logs, untilEqual } from './logs.ts';
import { recordsOf } from './readers.ts';
import { following, mirrorsOf, startNodes, startSource, temporaryFolder } from './sides.ts';
import { keys, Writer } from './writer.ts';

let kafka: ApacheKafka;
beforeAll(async () => {
  kafka = await startSource();
});
afterAll(() => kafka?.stop());

test('logs and positions equal those of Apache Kafka, and continue at its offsets after the promotion', async () => {
  const logs = new Logs(kafka.port, 'shop');
  await logs.create();
  const nodes = await startNodes(1, [following(kafka, 'shop.*')]);
  const port = nodes.port('kafka');
  await logs.expectCopyAt(port);
  using source = await Writer.open(kafka.port);
  using copy = await Writer.open(port);
  await expect(copy.send('shop.plain', ['refused'])).rejects.toThrow(/mirror.* old/);

  await whileWriting([logs], async () => {
    await source.create('shop.later');
    await source.send('shop.later', keys('later', 5));
    await source.grow('shop.plain', 4);
    await source.send('shop.plain', keys('later', 5), { partition: 3 });
    await source.deleteBefore('shop.trimmed', 575);
    await untilEqual('a new topic', kafka.port, port, (side) => recordsOf(side, 'shop.later'));
    expect((await nodes.command(1, 'mirror', 'verify')).match(/: equal/g)).toHaveLength(7);
    await expect(nodes.command(1, 'mirror', 'promote', '--source', 'old')).rejects.toThrow('still written');
  });
  await logs.expectCopyAt(port);

  await logs.write();
  await expect(nodes.command(1, 'mirror', 'promote', '--source', 'old')).rejects.toThrow('open transaction');
  await logs.abortOpen();
  await nodes.command(1, 'mirror', 'promote', '--source', 'old');
  await logs.expectPromotedAt(port);
  for (const topic of logs.topics) {
    expect(await copy.send(topic, ['new']), topic).toBe(await source.endOf(topic));
  }
  const read = await new Clients(nodes.portsOf(1)).kcatGroup('shop', 'shop.trimmed', '%o\n');
  const end = await source.endOf('shop.trimmed');
  expect(read.map(Number)).toEqual(Array.from({ length: 8 }, (_, i) => end - 7 + i));
});

test('a producer with an id of the source loses no record, also after kill -9 and after a restore', async () => {
  const timestamp = Date.now();
  const sendAs = async (port: number, id: number): Promise<number> => {
    using writer = await Writer.open(port);
    return await writer.send('ids', [`producer-${id}`], { timestamp, producer: { id, epoch: 0, sequence: 0 } });
  };
  using source = await Writer.open(kafka.port);
  await source.create('ids');
  for (const id of [0, 1, 2]) await sendAs(kafka.port, id);
  const snapshots = await temporaryFolder();
  const nodes = await startNodes(1, [following(kafka, 'ids'), `snapshots.dir=${snapshots}`]);
  const port = nodes.port('kafka');
  await untilEqual('ids', kafka.port, port, (side) => recordsOf(side, 'ids'));
  await nodes.command(1, 'mirror', 'promote', 'ids');
  expect(await sendAs(port, 0)).toBe(3);

  await nodes.kill();
  await nodes.start(1);
  expect(await sendAs(port, 1)).toBe(4);
  expect(await sendAs(port, 0), 'a real duplicate').toBe(3);

  await nodes.command(1, 'snapshot', 'create', 'first');
  await nodes.kill();
  await rm(nodes.dataOf(1), { recursive: true });
  await promisify(execFile)(BIN, ['snapshot', 'restore', 'first', '--dir', snapshots, '--data', nodes.dataOf(1)]);
  await nodes.start(1);
  expect(await sendAs(port, 2)).toBeGreaterThan(4);
  expect(await recordsOf(port, 'ids')).toHaveLength(6);
});

test('a topic that Apache Kafka recreated or trimmed during a downtime stops, and the others continue', async () => {
  const topics = ['down.healthy', 'down.overtaken', 'down.recreated'];
  const [healthy, overtaken, recreated] = topics;
  using source = await Writer.open(kafka.port);
  for (const topic of topics) await source.create(topic).then(() => source.send(topic, keys('early', 5)));
  const nodes = await startNodes(1, [following(kafka, 'down.*')]);
  const copied = (topic: string) => untilEqual(topic, kafka.port, nodes.port('kafka'), (at) => recordsOf(at, topic));
  for (const topic of topics) await copied(topic);

  await nodes.stop(1);
  await source.call('DeleteTopics', { topicNames: [recreated], timeoutMs: 60_000 }, { version: 5 });
  await source.create(recreated);
  for (const topic of topics) await source.send(topic, keys('late', 20));
  await source.deleteBefore(overtaken, 12);
  await nodes.start(1);
  const causes = async () => (await mirrorsOf(nodes)).map(({ stop }) => stop?.cause);
  await expect.poll(causes).toEqual([undefined, 'overtaken', 'recreated']);
  await copied(healthy);
  await nodes.command(1, 'mirror', 'resume', overtaken, '--accept-gap');
  await copied(overtaken);
  expect(await recordsOf(nodes.port('kafka'), recreated)).toHaveLength(5);
});

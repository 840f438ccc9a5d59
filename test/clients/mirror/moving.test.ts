import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { Clients } from '../../support/clients.ts';
import { codeBlocksOf, onLoopback } from '../../support/manual-section.ts';
import { type Ports, ServerProcess } from '../../support/server-process.ts';
import type { ApacheKafka } from '../../support/servers/apache-kafka.ts';
import type { Daemon } from '../../support/servers/daemon.ts';
import { until } from '../../support/wait.ts';
import { wordCount } from '../kafka-clients/application.ts';
import { Terminal } from '../migrating/terminal.ts';
import { Logs, untilEqual } from './logs.ts';
import { type Isolation, positionsOf, recordsOf } from './readers.ts';
import { following, promoteEventually, startNodes, startSource, temporaryFolder } from './sides.ts';
import { keys, Writer } from './writer.ts';

let kafka: ApacheKafka;
beforeAll(async () => {
  kafka = await startSource();
});
afterAll(() => kafka?.stop());

test('the recipes "From Kafka" and "A standby cluster" move topics twice, with the same offsets', async () => {
  const logs = new Logs(kafka.port, 'orders');
  await logs.create();
  const primary = await followRecipe('From Kafka', { 'kafka.example.com:9092': kafka.port });
  expect(primary.steps).toHaveLength(2);
  const [check, promote] = primary.steps;
  const { ports } = primary.node;
  await logs.expectCopyAt(ports.kafka);
  const checked = await check();
  expect(checked.match(/^orders\S+ +old +following +0 /gm)).toHaveLength(logs.topics.length);
  expect(checked.match(/: equal/g)).toHaveLength(logs.topics.length);
  await logs.write();
  await logs.abortOpen();
  await promote();
  await logs.expectPromotedAt(ports.kafka);

  const id = await register(ports, 'string');
  const addresses = { 'primary.example.com:9092': ports.kafka, 'primary.example.com:9644': ports.admin };
  const standby = await followRecipe('A standby cluster', addresses);
  expect(standby.steps).toHaveLength(1);
  const spare = standby.node.ports;
  const moved = new Logs(ports.kafka, 'orders');
  await moved.write();
  await moved.expectCopyAt(spare.kafka);
  const schema = async () => (await fetch(`http://127.0.0.1:${spare.admin}/schemas/ids/${id}`)).json();
  await expect.poll(schema).toMatchObject({ schema: '"string"' });
  const [records, positions] = [await recordsOf(ports.kafka, 'orders.open'), await positionsOf(ports.kafka, 'orders')];

  await primary.node.kill();
  await standby.steps[0]();
  expect(await recordsOf(spare.kafka, 'orders.open')).toEqual(records);
  expect(await positionsOf(spare.kafka, 'orders')).toEqual(positions);
  await new Logs(spare.kafka, 'orders').write();
  expect(await register(spare, 'long')).toBeGreaterThan(id);
});

test('Kafka Streams with exactly_once_v2 is killed, moves to three nodes, and counts each word once', async () => {
  using source = await Writer.open(kafka.port);
  await source.create('lines', 2);
  await source.create('counts');
  const nodes = await startNodes(3, [following(kafka, 'lines', 'counts', 'words-*')]);
  const port = nodes.port('kafka');
  const words = keys('word', 20);
  const expected: string[] = [];
  const feed = async (at: number): Promise<void> => {
    await new Clients({ ...nodes.portsOf(1), kafka: at }).kcatPublish('lines', Array(10).fill(words.join(' ')));
    const before = expected.length / words.length;
    for (let i = 1; i <= 10; i++) expected.push(...words.map((word) => `${word} ${before + i}`));
  };
  const counts = async (at: number, isolation?: Isolation): Promise<string[]> =>
    (await recordsOf(at, 'counts', isolation)).map((line) => line.split(' ').slice(-2).join(' '));
  const counted = (at: number) => until('the counts', async () => (await counts(at)).length >= expected.length);

  const application = await startWordCount(kafka.port);
  await feed(kafka.port);
  await counted(kafka.port);
  await untilEqual('counts', kafka.port, port, counts);
  const written = (await counts(kafka.port, 'uncommitted')).length;
  await feed(kafka.port);
  await until('a new transaction', async () => (await counts(kafka.port, 'uncommitted')).length > written);
  await application.kill();
  await feed(kafka.port);

  // refused while the killed application's transaction has positions pending
  await promoteEventually(nodes, ['--source', 'old']);
  await startWordCount(port);
  await feed(port);
  await counted(port);
  // the same partitions carry this line, so a repeated count would come before its counts
  const last = keys('last', 20);
  await new Clients(nodes.portsOf(1)).kcatPublish('lines', [last.join(' ')]);
  expected.push(...last.map((word) => `${word} 1`));
  await counted(port);
  expect((await counts(port)).sort()).toEqual(expected.sort());
});

/** Starts a node with the section's first block as its configuration. The other blocks are the steps. */
async function followRecipe(heading: string, addresses: Readonly<Record<string, number>>) {
  const terminal = await Terminal.open();
  const [yaml, ...scripts] = codeBlocksOf('reference/operations/migrating.md', heading, heading).map(({ text }) =>
    onLoopback(text, addresses),
  );
  const config = join(terminal.folder, 'robust.yaml');
  await writeFile(config, yaml);
  const node = new ServerProcess({ data: join(terminal.folder, 'data'), config });
  onTestFinished(() => node.kill());
  onTestFailed(() => console.error(node.log));
  await node.ready();
  terminal.env.ROBUST_ADMIN_URL = `http://127.0.0.1:${node.ports.admin}`;
  return { node, steps: scripts.map((script) => () => terminal.run(script)) };
}

/** @returns the id of an Avro schema for this type */
async function register({ admin }: Ports, type: string): Promise<number> {
  const body = JSON.stringify({ schema: `"${type}"` });
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
  return (await (await fetch(`http://127.0.0.1:${admin}/subjects/${type}/versions`, request)).json()).id;
}

/** It has no local state, so it restores its counts from the changelog. */
async function startWordCount(port: number): Promise<Daemon> {
  const application = wordCount(await temporaryFolder(), `127.0.0.1:${port}`);
  onTestFinished(() => application.kill());
  onTestFailed(() => console.error(application.log));
  await application.restart();
  return application;
}

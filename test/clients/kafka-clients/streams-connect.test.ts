import { appendFile, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFailed, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import type { Daemon } from '../../support/servers/daemon.ts';
import { connectWorker, wordCount } from './application.ts';
import { Broker } from './broker.ts';
import { type StartedBroker, startBroker } from './start-broker.ts';

/** Generous, because the machine may be busy. */
const POLL_OPTIONS = { timeout: 240_000, interval: 250 };
const TEST_OPTIONS = { timeout: 480_000 };

let node: StartedBroker;
let broker: Broker;
let folder: string;
let application: Daemon;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'robust-application-'));
  node = await startBroker();
  broker = new Broker(`127.0.0.1:${node.port}`);
  await broker.connect();
  onTestFailed(() => console.error(application.log));
});

afterEach(async () => {
  await application.kill();
  await broker.disconnect();
  await node.stop();
  await rm(folder, { recursive: true });
});

test(
  'a word count on Kafka Streams counts each word once, despite kill -9 of the broker and of the application',
  TEST_OPTIONS,
  async () => {
    application = wordCount(folder, broker.address);
    await broker.create('lines', 2);
    await broker.create('counts');
    await application.restart();
    const words = Array.from({ length: 20 }, (_, i) => `word${i}`);
    const line = words.flatMap((word) => Array(5).fill(word)).join(' ');
    const expected: string[] = [];
    await runWithKills('counts', async (round) => {
      await broker.send('lines', [line, line]);
      for (let i = 1; i <= 10; i++) expected.push(...words.map((word) => `${word} ${10 * round + i}`));
      return expected;
    });
    expect((await valuesOf('counts')).sort()).toEqual(expected.sort());
  },
);

test(
  'Connect copies each line of a file once to a topic and then to another file, despite kill -9 of the broker and of the worker',
  TEST_OPTIONS,
  async () => {
    const url = `http://127.0.0.1:${await freePort()}`;
    application = connectWorker(folder, broker.address, url, 1);
    const [source, sink] = [join(folder, 'source'), join(folder, 'sink')];
    await broker.create('copied');
    await application.restart();
    await addConnector(url, 'FileStreamSink', { file: sink, topics: 'copied' });
    await addConnector(url, 'FileStreamSource', {
      file: source,
      topic: 'copied',
      'exactly.once.support': 'required',
      'transaction.boundary': 'interval',
    });
    const expected: string[] = [];
    await runWithKills('copied', async (round) => {
      const lines = Array.from({ length: 200 }, (_, i) => `line ${round}.${i}`);
      await appendFile(source, `${lines.join('\n')}\n`);
      expected.push(...lines);
      return expected;
    });
    expect(await valuesOf('copied')).toEqual(expected);
    // the file sink guarantees only at-least-once delivery
    await expect
      .poll(async () => [...new Set((await readFile(sink, 'utf8')).trim().split('\n'))], POLL_OPTIONS)
      .toEqual(expected);
  },
);

/**
 * Feeds three rounds of input. Kills and restarts the broker in the first round and the application in the second, as
 * soon as the application has written part of that round's output.
 * @param feed writes one round of input, and returns all results expected so far
 */
async function runWithKills(topic: string, feed: (round: number) => Promise<readonly string[]>): Promise<void> {
  const written = async (): Promise<number> => (await broker.records(topic, 'read_uncommitted')).length;
  for (const [round, victim] of [node, application, undefined].entries()) {
    const before = await written();
    const due = await feed(round);
    await expect.poll(written, POLL_OPTIONS).toBeGreaterThan(before);
    await victim?.restart();
    await expect.poll(() => valuesOf(topic), POLL_OPTIONS).toEqual(expect.arrayContaining([...due]));
  }
}

async function valuesOf(topic: string): Promise<string[]> {
  return (await broker.records(topic)).map((record) => record.slice(record.indexOf(' ') + 1));
}

async function addConnector(url: string, name: string, config: object): Promise<void> {
  const body = JSON.stringify({ 'connector.class': name, ...config });
  const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body };
  await expect
    .poll(async () => (await fetch(`${url}/connectors/${name}/config`, request)).json(), POLL_OPTIONS)
    .toMatchObject({ name });
}

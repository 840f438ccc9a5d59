/** What the Overview tells a new user. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { EXAMPLE, ROOT, StompClient } from '../../../server/test/protocols/stomp/stomp-client.ts';
import { configIn } from '../../../server/test/support/node-fixture.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { startPage } from './browser-page.ts';

const folder = await mkdtemp(join(tmpdir(), 'robust-dashboard-'));
const server = new ServerProcess({
  data: join(folder, 'data'),
  amqp: true,
  rocketmq: true,
  sets: [`brokers.stomp.use=${EXAMPLE}`, 'brokers.stomp.port=0'],
});
afterAll(async () => {
  await server.kill();
  await rm(folder, { recursive: true });
});
await server.ready();
const url = `http://127.0.0.1:${server.ports.admin}/`;
const { page, open, expectText, card, takeScreenshot } = await startPage(url);
const help = (name) => page.getByRole('group', { name, exact: true });
const example = (name) => help(name).locator('pre').innerText();
// RocketMQ's client writes a log under the home folder
const run = (file, ...args) => promisify(execFile)(file, args, { cwd: ROOT, env: { ...process.env, HOME: folder } });

test("a plug-in's address is shown, and its connections are charted", async () => {
  await open('');
  const [, port] = /127\.0\.0\.1:(\d+)/.exec(await help('stomp').innerText());
  await new StompClient(Number(port)).login({});
  await expectText(/MQTT\s*0.*stomp\s*1/s, card('Connections'));
});

test('each example of an empty node stores a message, and the next visit starts without them', async () => {
  await open('');
  await help('MQTT').waitFor();
  await takeScreenshot('connect');
  expect(await card('Connect a client').locator('h2').allInnerTexts()).toEqual([
    'MQTT',
    'Kafka',
    'AMQP',
    'RocketMQ',
    'stomp',
  ]);
  for (const name of ['Kafka', 'MQTT']) await run('sh', '-c', await example(name));
  for (const name of ['AMQP', 'RocketMQ'])
    await run(process.execPath, '--input-type=module', '-e', await example(name));
  const get = async (path) => (await fetch(`${url}api/v1/${path}`)).json();
  const { topics } = await get('usage');
  const found = await Promise.all(topics.map(({ name }) => get(`topics/${name}/search?contains=world`)));
  expect(found.flatMap(({ records }) => records)).toHaveLength(4);

  await Promise.all([page.waitForResponse(/v1\/usage/), open('')]);
  await expectText(/Pools and heaps/);
  expect(await help('MQTT').isVisible()).toBe(false);
  await page.getByText('Connect a client').click();
  await help('MQTT').waitFor();
});

test('a protocol that is off has the flag that turns it on, and a TLS listener has no plaintext example', async () => {
  const sets = ['brokers.kafka.enabled=false'];
  const other = new ServerProcess({ data: join(folder, 'other'), tls: true, sets });
  onTestFinished(() => other.kill());
  await other.ready();
  await page.setViewportSize({ width: 390, height: 760 });
  await page.goto(`http://127.0.0.1:${other.ports.admin}/`);
  await expectText(`127.0.0.1:${other.ports.mqtt} · mqtt-tls`, help('MQTT'));
  await takeScreenshot('connect-phone');
  expect(await help('MQTT').locator('pre').count()).toBe(0);
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390);
  const flags = await Promise.all(['Kafka', 'AMQP', 'RocketMQ'].map(example));
  const { brokers } = await configIn(folder, [...sets, ...flags.map((flag) => flag.replace('--set ', ''))]);
  expect(brokers.map(({ name }) => name).sort()).toEqual(['amqp', 'kafka', 'mqtt', 'rocketmq']);
});

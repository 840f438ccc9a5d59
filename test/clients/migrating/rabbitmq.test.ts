import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import amqp from 'amqplib';
import { expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { codeBlocksOf, onLoopback } from '../../support/manual-section.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { startRabbitMq } from '../../support/servers/rabbitmq.ts';
import { until } from '../../support/wait.ts';
import { Terminal } from './terminal.ts';

const PASSWORD = 'the-old-password';
const WAITING = 2000;

test('"From RabbitMQ": definitions, passwords, permissions and waiting messages arrive, and survive kill -9', async () => {
  const terminal = await Terminal.open();
  const rabbit = await startRabbitMq({ withManagement: true, withShovel: true });
  onTestFinished(() => rabbit.stop());
  await fill(rabbit);

  const ports = { amqp: await freePort(), admin: await freePort() };
  const options = { data: join(terminal.folder, 'data'), ports, amqp: true };
  let node = new ServerProcess(options);
  onTestFinished(() => node.kill());
  await node.ready();
  await writeFile(join(terminal.folder, 'app-password'), PASSWORD);
  await writeFile(join(terminal.folder, 'admin-password'), 'password-of-admin');
  terminal.env.ROBUST_ADMIN_URL = `http://127.0.0.1:${ports.admin}`;
  await terminal.run('robust-server user add admin --role admin --password-file admin-password');
  Object.assign(terminal.env, {
    RABBIT_LOGIN: 'guest:guest',
    ROBUST_USER: 'admin',
    ROBUST_PASSWORD: 'password-of-admin',
  });
  const addresses = {
    'rabbit.example.com:15672': rabbit.managementPort,
    'robust.example.com:5672': ports.amqp,
    'localhost:9644': ports.admin,
  };
  const blocks = codeBlocksOf('reference/operations/migrating.md', 'From RabbitMQ').map(({ text }) =>
    onLoopback(text, addresses),
  );
  expect(blocks).toHaveLength(4);
  const [importDefinitions, addShovel, countMessages, deleteShovel] = blocks;

  const { skipped } = JSON.parse(await terminal.run(importDefinitions));
  expect(skipped.map(({ section, name }) => `${section} ${name}`)).toEqual(expect.arrayContaining(['users guest']));
  const whenRabbitHas = (count: number) =>
    until(`${count} messages on RabbitMQ`, async () => {
      const answer = await terminal.run(countMessages);
      return JSON.parse(answer).messages === count || answer;
    });
  await whenRabbitHas(WAITING);
  await terminal.run(addShovel);
  await whenRabbitHas(0);
  await terminal.run(deleteShovel);

  await node.kill();
  node = new ServerProcess(options);
  await node.ready();
  const channel = await channelOf(ports.amqp);
  await channel.assertQueue('orders');
  channel.publish('orders.in', 'order.new', Buffer.from('new'));
  const received = [];
  await channel.consume('orders', (message) => received.push(message));
  await expect.poll(() => received.length).toBe(WAITING + 1);
  const bodies = Array.from({ length: WAITING }, (_, n) => `${n}`);
  expect(received.map(({ content }) => `${content}`)).toEqual([...bodies, 'new']);
  expect(received[7]).toMatchObject({ fields: { exchange: '', routingKey: 'orders' }, properties: propertiesOf(7) });

  channel.reject(received[0], false);
  await expect.poll(async () => `${(await channel.get('orders.dead')).content}`).toBe('0');
  channel.on('error', () => {});
  await expect(channel.assertQueue('payments')).rejects.toThrow(/ACCESS.REFUSED/);
});

/** Sets up a virtual host with a user, a policy, a binding and a backlog. */
async function fill({ port, managementPort }): Promise<void> {
  const put = async (path: string, body: object) => {
    const headers = { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' };
    const url = `http://127.0.0.1:${managementPort}/api/${path}`;
    expect((await fetch(url, { method: 'PUT', headers, body: JSON.stringify(body) })).ok, path).toBe(true);
  };
  await put('vhosts/shop', {});
  await put('users/app', { password: PASSWORD, tags: '' });
  await put('permissions/shop/app', { configure: '^orders', write: '.*', read: '^orders' });
  await put('topic-permissions/shop/app', { exchange: 'amq.topic', write: '^a', read: '^a' });
  const definition = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'orders.dead' };
  await put('policies/shop/dead-letters', { pattern: '^orders$', 'apply-to': 'queues', definition });
  const connection = await amqp.connect(urlOf(port));
  const channel = await connection.createConfirmChannel();
  await channel.assertExchange('orders.in', 'topic');
  for (const queue of ['orders', 'orders.dead']) await channel.assertQueue(queue);
  await channel.bindQueue('orders', 'orders.in', 'order.*');
  for (let n = 0; n < WAITING; n++) channel.publish('orders.in', 'order.new', Buffer.from(`${n}`), propertiesOf(n));
  await channel.waitForConfirms();
  await connection.close();
}

function propertiesOf(n: number) {
  return { deliveryMode: 2, messageId: `id-${n}`, contentType: 'text/plain', headers: { n } };
}

async function channelOf(port: number) {
  const connection = await amqp.connect(urlOf(port));
  onTestFinished(() => connection.close());
  return connection.createChannel();
}

function urlOf(port: number): string {
  return `amqp://app:${PASSWORD}@127.0.0.1:${port}/shop`;
}

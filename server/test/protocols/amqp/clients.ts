import amqp from 'amqplib';
import { onTestFinished } from 'vitest';
import { portOf, urlOf } from '../../support/node-fixture.ts';

export const PASSWORD = 'a-secret-word';
export const POLL_OPTIONS = { timeout: 20_000 };

/** Opens a confirm channel on its own connection, which is closed when the test ends. */
export async function channelOn(node, { vhost = '/', user, ...options } = {}) {
  const login = user === undefined ? '' : `${user}:${PASSWORD}@`;
  const url = `amqp://${login}127.0.0.1:${portOf(node, 'amqp')}/${encodeURIComponent(vhost)}`;
  const connection = await amqp.connect(url, { noDelay: true, ...options });
  connection.on('error', () => {});
  onTestFinished(() => connection.close().catch(() => {}));
  const channel = await connection.createConfirmChannel();
  const failed = new Promise((resolve) => channel.on('error', ({ message }) => resolve(message)));
  const closed = new Promise((resolve) => connection.on('close', (error) => resolve(error?.message)));
  const plain = async () => (await connection.createChannel()).on('error', () => {});
  return Object.assign(channel, { failed, closed, plain, hangUp: () => connection.close() });
}

export function send(channel, exchange, key, text, options = {}) {
  channel.publish(exchange, key, Buffer.from(text), options);
  return channel.waitForConfirms();
}

/** Consumes all messages in the queue and returns their bodies. */
export async function drainQueue(channel, queue) {
  const got = await channel.get(queue, { noAck: true });
  return got ? [`${got.content}`, ...(await drainQueue(channel, queue))] : [];
}

export async function http(node, request, body, user) {
  const [method, path] = request.split(' ');
  const answer = await fetch(`${urlOf(node)}/api/${path}`, {
    method,
    body: JSON.stringify(body),
    headers: {
      'content-type': 'application/json',
      ...(user && { authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` }),
    },
  });
  const text = await answer.text();
  return { status: answer.status, json: text === '' ? undefined : JSON.parse(text) };
}

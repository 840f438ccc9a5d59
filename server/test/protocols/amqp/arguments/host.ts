import { expect } from 'vitest';
import { channelOn, drainQueue, http, POLL_OPTIONS, send } from '../clients.ts';

export const QUORUM = { 'x-queue-type': 'quorum' };
export const STREAM = { 'x-queue-type': 'stream' };
export const TYPES = { classic: {}, quorum: QUORUM, stream: STREAM };

export const poll = (read) => expect.poll(read, { ...POLL_OPTIONS, interval: 5 });

/** A new virtual host for one row. Methods act on the queue `q` unless they are given another. */
export async function openHost(node, vhost, user) {
  const api = async (request, body) => {
    const { status, json } = await http(node, request.replace('~', vhost), body, user);
    if (status >= 300) throw new Error(`${status} ${json?.reason}`);
    return json;
  };
  await api('PUT vhosts/~', {});
  const channel = await channelOn(node, { vhost, user });
  return {
    node,
    vhost,
    user: user ?? 'guest',
    api,
    channel,
    declare: (table = {}, queue = 'q') => channel.assertQueue(queue, { arguments: table }),
    policy: (definition, more = {}) =>
      api(`PUT policies/~/${more.name ?? 'p'}`, { pattern: '^q', definition, ...more }),
    operatorPolicy: (definition) =>
      api('PUT operator-policies/~/o', { pattern: '^q', 'apply-to': 'queues', definition }),
    /** Sends each character as a message. @returns those that were confirmed */
    async send(texts, options = {}, exchange = '', key = 'q') {
      let confirmed = '';
      for (const text of texts)
        confirmed += await send(channel, exchange, key, text, options).then(
          () => text,
          () => '',
        );
      return confirmed;
    },
    /** Waits for exactly these messages, and removes them. */
    async holds(texts, queue = 'q') {
      await poll(async () => (await channel.checkQueue(queue)).messageCount).toBe(texts.length);
      expect((await drainQueue(channel, queue)).join('')).toBe(texts);
    },
    /** @returns a function that gives the bodies received so far */
    async consume(table = {}) {
      let received = '';
      await channel.prefetch(100);
      await channel.consume('q', (message) => (received += message?.content ?? ''), { arguments: table });
      return () => received;
    },
    /** Imports a file whose items belong to this virtual host. @returns the reasons in `skipped` */
    async import(file) {
      const own = (section) => (section === 'vhosts' || section === 'users' ? { name: vhost } : { vhost });
      const sections = Object.entries(file).map(([section, item]) => [section, [{ ...own(section), ...item }]]);
      const report = await api('POST definitions', { queues: [], ...Object.fromEntries(sections) });
      return (report?.skipped ?? []).map(({ reason }) => reason).join('\n');
    },
  };
}

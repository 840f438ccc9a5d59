/** Calls for the tests of queue figures. `url` is a node's Admin API. */

import { Request } from '../../../brokers/rocketmq/src/remoting/codes.ts';
import { RemotingWire } from '../../../test/support/remoting-wire.ts';

export function backlogsAt(url) {
  const ask = (method, path, body) =>
    fetch(`${url}/api/v1/${path}`, {
      method,
      ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
    });
  const api = async (path, body, method = body ? 'POST' : 'GET') =>
    JSON.parse((await (await ask(method, path, body)).text()) || '{}');
  return {
    api,
    queue: (kind, name) => api(`backlogs/queue?kind=${kind}&name=${encodeURIComponent(name)}`),
    peek: async (kind, name, limit = 10) =>
      (await api(`backlogs/messages?kind=${kind}&name=${name}&limit=${limit}`)).messages?.map(
        ({ value, deliveries }) => `${value} ${deliveries}`,
      ),
    purge: (kind, name) => api('backlogs/purge', { kind, name }),
    write: (topic, count) =>
      api(`topics/${topic}/records`, { records: Array.from({ length: count }, (_, at) => ({ value: `m${at}` })) }),
    async receive(name, topic, max) {
      await api(`queues/${name}`, { from: 'earliest', visibilityMs: 3_600_000 }, 'PATCH');
      return (await api(`queues/${name}/receive`, { topic, max, waitMs: 20_000 })).messages;
    },
    /** The values of a metric by queue. */
    async metric(name) {
      const text = await (await fetch(`${url}/metrics`)).text();
      const lines = text.matchAll(new RegExp(`^robust_queue_${name}\\{.*queue="(.*)"\\} (.+)`, 'gm'));
      return Object.fromEntries([...lines].map(([, queue, value]) => [queue, Number(value)]));
    },
  };
}

export async function fill(channel, name, count, options = {}) {
  await channel.assertQueue(name, options);
  for (let at = 0; at < count; at++) channel.sendToQueue(name, Buffer.from(`m${at}`));
  await channel.waitForConfirms();
}

export async function commitOffset(port, consumerGroup, topic, commitOffset) {
  const wire = new RemotingWire(port);
  try {
    return (await wire.ask(Request.UPDATE_CONSUMER_OFFSET, { topic, queueId: 0, consumerGroup, commitOffset })).code;
  } finally {
    wire.close();
  }
}

import { noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { BUILT_IN_RETENTION_MS } from '../../../../core/src/settings/written-retention.ts';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { openQueueStore } from '../../src/queue/store.ts';

const stores = [];
/** Any other retention is a configured one, under which no queue frees its records. */
export const BUILT_IN = { retention: { ms: BUILT_IN_RETENTION_MS, bytes: -1 } };

export async function closeTestNodes() {
  for (const close of stores.splice(0)) await close();
  await closeWorlds();
}

export function fields(plain = {}) {
  const fieldOf = (value) => {
    if (typeof value === 'string') return { type: 'S', value: Buffer.from(value) };
    return { type: typeof value === 'boolean' ? 't' : 'I', value };
  };
  return new Map(Object.entries(plain).map(([name, value]) => [name, fieldOf(value)]));
}

/**
 * Opens a queue store on a node of `world`. The routing key of a dead letter is a comma-separated list of target
 * queues.
 */
export async function openTestNode({ world = new World(), config = {}, ...options } = {}) {
  const host = await world.host({ ...options, defaults: { ...BUILT_IN, ...options.defaults } });
  return { world, host, ...openStoreOn({ storage: host.node.storage, node: { id: 1 } }, config, host.steps) };
}

export function openStoreOn(node, config = {}, steps = { crashed: false }) {
  const known = new Map();
  const unused = [];
  // a crashed node runs no timers
  const timer = (ms, run) => systemClock.timer(ms, () => steps.crashed || run());
  const store = openQueueStore(
    {
      clock: { monotonic: () => systemClock.monotonic(), wall: () => systemClock.wall(), timer },
      random: systemRandom,
      logger: silentLogger,
      metrics: noopMetrics,
      memory: new MemoryShare('test', 1 << 24),
      config: { maxQueueMemoryBytes: 1 << 26, keepAcknowledgedMs: -1, ...config },
      ...node,
    },
    {
      *route(_, { routingKey }) {
        yield;
        return routingKey.split(',').flatMap((name) => known.get(name) ?? []);
      },
      overdue: () => new Map(),
      restored() {},
      unused: async ({ name }) => void unused.push(name),
    },
  );
  // close a crashed store too, or its queues keep running during later tests; do not await it, because it never
  // finishes without timers
  stores.push(() => (steps.crashed ? void store.close().catch(() => {}) : store.close()));
  const declare = async (name, args = {}, more = {}) => {
    const identity = { name, id: name, vhost: '/', durable: true, exclusive: false, autoDelete: false, ...more };
    identity.arguments = fields(args);
    store.check(identity);
    await store.create(identity);
    const queue = store.open(identity);
    known.set(name, { identity, queue });
    return new Client(queue, identity);
  };
  return { store, storage: node.storage, declare, unused };
}

class Client {
  readonly queue;
  readonly identity;

  constructor(queue, identity) {
    this.queue = queue;
    this.identity = identity;
  }

  put(body, properties = {}) {
    const message = { exchange: '', routingKey: this.identity.name, properties, body: Buffer.from(String(body)) };
    return new Promise((resolve) => this.queue.enqueue(message, { published: (_, outcome) => resolve(outcome) }, 0));
  }

  putAll(bodies) {
    return Promise.all([...bodies].map((body) => this.put(body)));
  }

  async get() {
    return (await this.queue.get({ noAck: false }))?.delivery;
  }

  async held() {
    return (await this.queue.counts({ flush: true })).held?.count ?? 0;
  }

  async ready() {
    return (await this.queue.counts()).messages;
  }

  /** Consumes all ready messages and returns their bodies. */
  async drain() {
    const all = [];
    for (let got = await this.get(); got !== undefined; got = await this.get()) {
      all.push(bodyOf(got));
      got.settle('ack');
    }
    return all;
  }

  /** `limit` caps the consumer's total number of deliveries. */
  async consume({ limit = Number.POSITIVE_INFINITY, args, each, ...more } = {}) {
    const got = [];
    const seen = { got, limit, isCancelled: false, bodies: () => got.map(bodyOf) };
    const subscription = await this.queue.consume({
      tag: 't',
      noAck: false,
      exclusive: false,
      arguments: fields(args),
      ...more,
      credit: () => seen.limit - got.length,
      deliver: (delivery) => {
        got.push(delivery);
        each?.(delivery);
      },
      cancelled: () => (seen.isCancelled = true),
    });
    subscription.pump();
    return Object.assign(seen, subscription);
  }
}

export const bodyOf = ({ message }) => Buffer.from(message.body).toString();
export const numbers = (count) => Array.from({ length: count }, (_, at) => String(at));
export const AT_LEAST_ONCE = {
  'x-queue-type': 'quorum',
  'x-overflow': 'reject-publish',
  'x-dead-letter-strategy': 'at-least-once',
};
export const deadLetterTo = (queues) => ({ 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': queues });

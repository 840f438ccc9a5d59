import { DelayedMessages } from '@robustmq/broker-common/internal/delayed';
import { noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { brokerContextDefaults } from '@robustmq/core/internal/testing';
import { expect } from 'vitest';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { openModel } from '../../src/model/model.ts';

const closers = [];

export async function closeTestNodes() {
  for (const close of closers.splice(0)) await close();
  await closeWorlds();
}

export const bodyOf = ({ body }) => Buffer.from(body).toString();
export const expectRefusal = (call, refusal) => expect(call).rejects.toMatchObject({ refusal });
export const PEER = { host: '127.0.0.1', port: 1, endpoint: { host: '127.0.0.1', port: 2 }, listener: 'test' };

export function message(body, more = {}) {
  return { body: Buffer.from(String(body)), keys: [], properties: new Map(), queue: 0, ...more };
}

/** Opens a model on a node of `world`. */
export async function openTestNode({ world = new World(), ...more } = {}) {
  const host = await world.host({ nodeId: 1 });
  return { world, host, ...(await modelOn({ storage: host.node.storage, node: { id: 1 }, ...more }, host.steps)) };
}

export async function modelOn({ config, ...node }, processState = { crashed: false }) {
  // a crashed node runs no timers
  const timer = (ms, run) => systemClock.timer(ms, () => processState.crashed || run());
  const ctx = {
    ...brokerContextDefaults(),
    clock: { monotonic: () => systemClock.monotonic(), wall: () => systemClock.wall(), timer },
    random: systemRandom,
    logger: silentLogger,
    metrics: noopMetrics,
    memory: new MemoryShare('test', 1 << 24),
    config: {
      maxMessageBytes: 1 << 20,
      autoCreateTopics: true,
      transactionCheckMs: 600_000,
      maxTransactionChecks: 15,
      ...config,
    },
    ...node,
  };
  const later = new DelayedMessages({ ...ctx, node: ctx.node.id });
  const model = openModel({ ...ctx, later });
  let closed: unknown;
  const close = () => {
    closed ??= processState.crashed || Promise.all([model.close(), later.close()]);
    return closed;
  };
  // a close that the crash interrupted may wait for a timer, and so never ends
  closers.push(() => processState.crashed || close());
  const caller = await model.login({}, PEER).catch(() => undefined);
  return { model, caller, later, close, storage: ctx.storage, ...clientOf(model, caller) };
}

/** Returns a client that defaults to topic `t` and group `g`. */
export function clientOf(model, caller) {
  const pull = (more) =>
    model.pull(caller, { group: 'g', topic: 't', queue: 0, offset: 0, max: 100, maxWaitMs: 0, ...more });
  return {
    pull,
    send: async (body, more, topic = 't') => (await model.send(caller, topic, [message(body, more)]))[0],
    half: (id, transaction = {}) => model.send(caller, 't', [message(id, { id, transaction })]),
    end: (id, outcome) => model.endTransaction(caller, id, outcome),
    receive: (more) =>
      model.receive(caller, { group: 'g', topic: 't', max: 100, invisibleMs: 600_000, maxWaitMs: 0, ...more }),
    ack: (...all) =>
      model.ack(
        caller,
        'g',
        't',
        all.map(({ handle }) => handle),
      ),
    bodies: (topic = 't') =>
      pull({ topic }).then(
        ({ messages }) => messages.map(bodyOf),
        () => [],
      ),
  };
}

/**
 * A child process that runs journal nodes, using its parent's Meta. It kills itself with SIGKILL when the parent dies.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { isStorageError, nodeFileSystem, noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { ENGINE_CONTEXT_DEFAULTS, FaultPlan, faultyFileSystem } from '@robustmq/core/internal/testing';
import { RemoteMeta } from '../../../../conformance/src/process/remote-meta.ts';
import { openLinked } from './linked.ts';

const LOCK_TRIES = 200;
const { signal } = new AbortController();
/** Keyed by the ID that the parent assigned. */
const nodes = new Map();

const CALLS = {
  async open(key, { cluster, ...ctx }) {
    // a node that still holds the directory has crashed, so block its writes
    for (const former of nodes.values())
      if (former.dir === ctx.dir) {
        await former.plan.cut();
        await former.lock?.release();
      }
    const meta = new RemoteMeta((request) => process.send({ key, request }));
    const node = { dir: ctx.dir, meta, plan: new FaultPlan(), addresses: new Map() };
    nodes.set(key, node);
    const world = {
      meta,
      signal,
      fs: faultyFileSystem(nodeFileSystem, node.plan),
      health: () => {},
      usage: () => {},
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      metrics: noopMetrics,
      lock: async (dir) => Object.assign(node, { lock: await lockWhenFree(dir) }).lock,
    };
    return Object.assign(
      node,
      await openLinked({ ...ENGINE_CONTEXT_DEFAULTS, ...ctx, ...world }, cluster, node.addresses),
    ).address;
  },
  meta: async (key, reply) => nodes.get(key)?.meta.heard(reply),
  async addresses(key, all) {
    for (const [node, address] of all) nodes.get(key)?.addresses.set(node, address);
  },
  maintain: async (key, requestBudget) => nodes.get(key)?.engine.maintain({ requestBudget, signal }),
  close: async (key) =>
    nodes
      .get(key)
      ?.close()
      .finally(() => nodes.delete(key)),
};

const die = () => process.kill(process.pid, 'SIGKILL');
process.once('disconnect', die).once('error', die);
process.on('message', ({ id, call, key, argument }) =>
  CALLS[call](key, argument).then(
    (value) => process.send({ id, value }),
    (error) =>
      process.send({ id, error: { code: isStorageError(error) ? error.code : 'IO_ERROR', message: `${error}` } }),
  ),
);

/**
 * Locks the directory, with retries: the host process of a killed parent may take a moment to exit and release the
 * lock.
 */
async function lockWhenFree(dir) {
  for (let tries = 1; ; tries++)
    try {
      return await lockDirectory(dir);
    } catch (error) {
      if (tries === LOCK_TRIES) throw error;
      await sleep(25);
    }
}

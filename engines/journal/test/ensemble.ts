import { dirname, join } from 'node:path';
import { noopMetrics } from '@robustmq/core';
import { LocalNodes } from '@robustmq/core/internal/testing';
import journal from '../src/index.ts';

export const SMALL_CONFIG = {
  walFileBytes: 40 * 1024 * 1024,
  walFiles: 3,
  ringBytes: 20 * 1024 * 1024,
  checkpointBytes: 8 * 1024 * 1024,
  tailBytes: 20 * 1024 * 1024,
  reserveBytes: 0,
};

/** Three nodes in one process. */
export default asOneEngine('journal-of-three', inThisProcess);

export function inThisProcess({ clock }) {
  const network = new LocalNodes(clock);
  return async (ctx) => {
    const engine = await journal.open({ ...ctx, nodes: network.of(ctx.node) });
    return { engine, close: () => engine.close() };
  };
}

/**
 * Presents several nodes, each with its own directory, as one engine. Calls go to the first node, and all nodes close
 * and crash together. `newNetwork` returns a function that opens connected nodes; `members` lists each node's traits.
 */
export function asOneEngine(name, newNetwork, members = [{}, {}, {}]) {
  /** Keyed by parent folder: nodes opened in sibling directories can reach each other. */
  const networks = new Map();
  const networkOf = (ctx) => {
    const known = networks.get(dirname(ctx.dir));
    // reopening a node implies a crash, so the previous nodes are gone
    const found =
      known === undefined || known.nodes.has(ctx.node) ? { open: newNetwork(ctx), nodes: new Set() } : known;
    found.nodes.add(ctx.node);
    networks.set(dirname(ctx.dir), found);
    return found;
  };
  return { ...journal, name, open: (ctx) => openAll(ctx, networkOf(ctx), members) };
}

async function openAll(ctx, network, members) {
  const open = async (traits, member) => {
    const node = ctx.node + 100 * member;
    const dir = join(ctx.dir, `${node}`);
    await ctx.fs.mkdir(dir);
    const metrics = member === 0 ? ctx.metrics : noopMetrics;
    return await network.open({ ...ctx, node, dir, traits, metrics, isGone: async () => false }, member);
  };
  const opening = members.map(open);
  const opened = (await Promise.allSettled(opening)).flatMap(({ value }) => value ?? []);
  const each = async (call) => {
    const calls = opened.map(call);
    await Promise.allSettled(calls);
    await Promise.all(calls);
  };
  const close = () => each((node) => node.close());
  if (opened.length < members.length) await close().catch(() => {}); // the open error is more informative
  const [{ engine: first }] = await Promise.all(opening);
  return new Proxy(first, {
    get(target, key) {
      if (key === 'close') return close;
      if (key === 'maintain') return (options) => each(({ engine }) => engine.maintain(options));
      const value = Reflect.get(target, key, target);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}

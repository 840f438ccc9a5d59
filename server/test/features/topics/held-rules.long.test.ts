/** A single node that starts with rules that a reload would refuse. */
import { silentLogger } from '@robustmq/core';
import { type RunningNode, startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { freePort } from '../../../../test/support/free-port.ts';
import { errorOf, run, withNodes } from '../../support/engine-nodes.ts';

const DAY_MS = 86_400_000;
const KEEP = 'topics=[{ match: "orders*", retention: { ms: 365d } }]';
const TYPO = KEEP.replace('orders', 'ordres');
const ACCEPT = 'cluster rules --apply --accept-data-loss';

const heldOf = (node) => node.status().warnings.flatMap(({ code, detail }) => (code === 'RULES_HELD' ? detail : []));
const daysOf = (node, topic) => node.storage.topic(topic).settings.retention.ms / DAY_MS;

/** Calls `body` with a function that stops the node, if it runs, and starts it with these settings. */
function withRestarts(body) {
  return withNodes(undefined, ({ start, config }) => {
    let node: RunningNode | undefined;
    const restart = async (...sets) => {
      await node?.stop();
      node = await start(1, ...sets);
      return node;
    };
    return body(restart, async (...sets) => node.reload(await config(1, ...sets)));
  });
}

test('records that a removed rule kept survive restarts and reloads, until the operator accepts the rules', () =>
  withRestarts(async (restart, reload) => {
    const short = 'defaults.retention.ms=1';
    const startOf = async (topic) => (await node.storage.shard(node.storage.topic(topic), 0).offsets()).logStart;
    let node = await restart(short, KEEP);
    await run(node, 'pub orders one');
    for (const witness of ['first', 'second']) {
      node = await restart(short, TYPO);
      await reload(short, TYPO);
      expect(await startOf('orders')).toBe(0);
      // once this has expired, retention has run
      await run(node, `pub ${witness} one`);
      await expect.poll(() => startOf(witness), { timeout: 10_000 }).toBe(1);
      expect(await run(node, 'sub orders --from start --count 1')).toBe('one\n');
      expect(heldOf(node)).toEqual([expect.stringContaining('settings: orders (retention.ms). ')]);
    }
    expect(await run(node, 'topic describe orders')).toMatch(/retention.ms .*previous rules/);
    expect(await errorOf(node, 'cluster rules --apply')).not.toBe('');
    expect(heldOf(node)).toHaveLength(1);

    await run(node, ACCEPT);
    expect(heldOf(node)).toEqual([]);
    await expect.poll(() => startOf('orders'), { timeout: 10_000 }).toBe(1);
    expect(heldOf(await restart(short, TYPO))).toEqual([]);
  }));

test('a hold ends when the rules are corrected, or its topic is altered or deleted', () =>
  withRestarts(async (restart, reload) => {
    let node = await restart(KEEP);
    for (const name of ['orders', 'orders.altered', 'orders.deleted']) await run(node, `topic create ${name}`);
    node = await restart(TYPO);
    await run(node, 'topic alter orders.altered --retention 1d');
    await run(node, 'topic delete orders.deleted');
    await run(node, 'topic create orders.deleted');
    expect(['orders', 'orders.altered', 'orders.deleted'].map((name) => daysOf(node, name))).toEqual([365, 1, 7]);
    expect(heldOf(node)).toEqual([expect.stringContaining('settings: orders (retention.ms). ')]);
    await reload(KEEP.replace('365d', '30d'));
    expect([heldOf(node), daysOf(node, 'orders')]).toEqual([[], 30]);
  }));

test('a topic keeps its durable engine and its cleanup, and takes the rest of the new rules', () =>
  withRestarts(async (restart) => {
    await run(await restart('topics=[{ match: state, cleanup: compact }]'), 'topic create state');
    const node = await restart('topics=[{ match: "*", engine: memory, maxDeliveries: 3 }]');
    expect(node.storage.topic('state').settings).toMatchObject({
      engine: 'local',
      cleanup: 'compact',
      maxDeliveries: 3,
    });
    expect((await node.storage.createTopic('new')).settings).toMatchObject({ engine: 'memory', cleanup: 'delete' });
  }));

test('rules that a reload or a later start added are protected too, and an explicit limit is not held', () =>
  withRestarts(async (restart, reload) => {
    let node = await restart();
    for (const name of ['orders', 'audit']) await run(node, `topic create ${name}`);
    await reload(KEEP);
    await restart('topics=[{ match: audit, retention: { ms: 90d } }]');
    node = await restart();
    expect([daysOf(node, 'orders'), daysOf(node, 'audit')]).toEqual([365, 90]);
    node = await restart('topics=[{ match: "*", retention: { ms: 1d } }]');
    expect([heldOf(node), daysOf(node, 'orders'), daysOf(node, 'audit')]).toEqual([[], 1, 1]);
  }));

test('a topic keeps its latest retention while older rules are still held for another topic', () =>
  withRestarts(async (restart) => {
    let node = await restart('topics=[{ match: "*", retention: { ms: 30d } }]');
    for (const name of ['orders', 'audit']) await run(node, `topic create ${name}`);
    await restart(KEEP);
    node = await restart();
    expect([daysOf(node, 'orders'), daysOf(node, 'audit')]).toEqual([365, 30]);
  }));

test('a cluster that is created from the node keeps the settings until the operator accepts the rules', () =>
  withNodes(undefined, async ({ start, config }) => {
    const single = await start(1, KEEP);
    await run(single, 'topic create orders');
    await single.stop();
    const rules = 'topics=[{ match: "*", engine: memory, maxDeliveries: 3 }]';
    const sets = [rules, `meta.port=${await freePort()}`];
    const node = await startNode(await config(1, ...sets), { logger: silentLogger, begin: { kind: 'init' } });
    try {
      expect(node.storage.topic('orders').settings).toMatchObject({ engine: 'local', maxDeliveries: 3 });
      expect(node.status().warnings.map(({ code }) => code)).toContain('RULES_DIFFER');
      expect(await errorOf(node, 'cluster rules --apply')).toMatch(/^RULES_RISK_DATA.*orders/);
      expect(daysOf(node, 'orders')).toBe(365);
      await run(node, ACCEPT);
      expect(daysOf(node, 'orders')).toBe(7);
    } finally {
      await node.stop();
    }
  }));

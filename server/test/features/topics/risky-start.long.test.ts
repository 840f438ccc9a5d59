/** A single node does not start with rules that a reload would refuse. */
import { silentLogger } from '@robustmq/core';
import { type RunningNode, startNode } from '@robustmq/server';
import { expect, test, vi } from 'vitest';
import { freePort } from '../../../../test/support/free-port.ts';
import { run, withNodes } from '../../support/engine-nodes.ts';

const DAY_MS = 86_400_000;
const KEEP = 'topics=[{ match: "orders*", retention: { ms: 365d } }]';
const TYPO = KEEP.replace('orders', 'ordres');

const daysOf = (node, topic) => node.storage.topic(topic).settings.retention.ms / DAY_MS;
const refusal = (risk) => ({
  code: 'RULES_RISK_DATA',
  message: expect.stringContaining(risk),
  hint: expect.stringContaining('start --accept-data-loss'),
});

/** `restart` stops the node, if it runs, and starts it with these settings. */
function withRestarts(body) {
  return withNodes(undefined, async ({ config }) => {
    let node: RunningNode | undefined;
    const restart = async (sets = [], options = {}) => {
      await node?.stop();
      node = await startNode(await config(1, ...sets), { logger: silentLogger, ...options });
      return node;
    };
    await body(restart, async (sets) => node.reload(await config(1, ...sets))).finally(() => node?.stop());
  });
}

test('a start without the rule that kept records is refused and deletes nothing, until the operator accepts it', () =>
  withRestarts(async (restart) => {
    const short = 'defaults.retention.ms=1ms';
    await run(await restart([short, KEEP]), 'pub orders one');
    for (let attempt = 0; attempt < 2; attempt++)
      await expect(restart([short, TYPO])).rejects.toMatchObject(refusal('orders (retention.ms would fall back'));
    expect(await run(await restart([short, KEEP]), 'sub orders --from start --count 1')).toBe('one\n');

    const { storage } = await restart([short, TYPO], { acceptDataLoss: true });
    const shard = storage.shard(storage.topic('orders'), 0);
    await expect.poll(async () => (await shard.offsets()).logStart, { timeout: 10_000 }).toBe(1);
    expect((await restart([short, TYPO])).storage.topic('orders').settings.retention.ms).toBe(1);
  }));

test('a topic without records stops no start, whether it never had any or has been purged', () =>
  withRestarts(async (restart) => {
    const node = await restart([KEEP]);
    await run(node, 'topic create orders');
    await run(node, 'pub orders.old one');
    await node.storage.shard(node.storage.topic('orders.old'), 0).trim(1);
    const warn = vi.fn();
    const logger = { ...silentLogger, warn, child: () => logger };
    expect(daysOf(await restart([TYPO], { logger }), 'orders')).toBe(7);
    expect(warn).toHaveBeenCalledWith({ topics: expect.stringContaining('orders (retention.ms') }, expect.any(String));
  }));

test('the same rules start once the topics at risk are altered or deleted', () =>
  withRestarts(async (restart) => {
    const node = await restart([KEEP]);
    for (const name of ['orders', 'orders.old']) await run(node, `pub ${name} one`);
    await node.storage.alterTopic('orders', { retention: { ms: 30 * DAY_MS } });
    await node.storage.deleteTopic('orders.old');
    expect(daysOf(await restart([TYPO]), 'orders')).toBe(30);
  }));

test.each([
  ['engine', '{ match: state, cleanup: compact, engine: memory }'],
  ['cleanup', '{ match: other, cleanup: compact }'],
])("a start that puts a topic's %s at risk is refused", (setting, rule) =>
  withRestarts(async (restart) => {
    await run(await restart(['topics=[{ match: state, cleanup: compact }]']), 'pub state one --key k');
    await expect(restart([`topics=[${rule}]`])).rejects.toMatchObject(refusal(`state (${setting}`));
  }),
);

test.each([
  ['retention.ms', 'defaults.retention=365d'],
  ['retention.ms', 'defaults.retention=never'],
  ['cleanup', 'defaults.cleanup=compact'],
])('a start or reload without the defaults that kept records is refused for %s (%s)', (setting, written) =>
  withRestarts(async (restart, reload) => {
    await run(await restart([written]), 'pub orders one --key k');
    await expect(reload([])).rejects.toMatchObject({ code: 'RULES_RISK_DATA' });
    await expect(restart()).rejects.toMatchObject(refusal(`orders (${setting} would fall back`));
    expect(daysOf(await restart([written, 'defaults.retention=30d']), 'orders')).toBe(30);
  }),
);

test('rules that a reload added are protected too, and an explicit limit is no risk', () =>
  withRestarts(async (restart, reload) => {
    await run(await restart(), 'pub orders one');
    await reload([KEEP]);
    await expect(restart()).rejects.toMatchObject(refusal('orders ('));
    expect(daysOf(await restart([KEEP.replace('365d', '1d')]), 'orders')).toBe(1);
  }));

test('a cluster is not created from the node with such rules, until the operator accepts them', () =>
  withRestarts(async (restart) => {
    await run(await restart([KEEP]), 'pub orders one');
    const [sets, begin] = [[TYPO, `meta.port=${await freePort()}`], { kind: 'init' }];
    for (let attempt = 0; attempt < 2; attempt++)
      await expect(restart(sets, { begin })).rejects.toMatchObject(refusal('orders ('));
    expect(daysOf(await restart(sets, { begin, acceptDataLoss: true }), 'orders')).toBe(7);
    expect(daysOf(await restart(sets), 'orders')).toBe(7);
  }));

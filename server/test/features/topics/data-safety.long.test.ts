/**
 * Commands that change or move topics must not lose records as a side effect, or report something that they did not do.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { loadConfig } from '@robustmq/core/internal/config';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../../src/node/plugins.ts';
import { command, configIn, FREE_PORTS, inFolder, urlOf, withNode } from '../../support/node-fixture.ts';

async function reload(node, folder, yaml) {
  const file = join(folder, 'robust.yaml');
  await writeFile(file, yaml);
  const plugins = { engines: FIRST_PARTY_ENGINES, brokers: FIRST_PARTY_BROKERS };
  await node.reload(await loadConfig({ env: {}, cwd: folder, file, sets: FREE_PORTS, ...plugins }));
}

/** Two nodes that share a Meta. Only the first has the engine instance `extra`. */
function withCluster(run) {
  return inFolder(async (folder) => {
    const meta = new MemoryMeta();
    await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
    const nodes = [];
    try {
      for (const [id, ...sets] of [[1, 'engines.extra.use=memory'], [2]]) {
        const config = await configIn(folder, [`node.id=${id}`, `data=./${id}`, 'cluster.port=0', ...sets]);
        nodes.push(await startNode(config, { logger: silentLogger, wrapMeta: () => meta }));
      }
      await expect.poll(() => nodes.map((node) => node.storage.placement.nodes().length)).toEqual([2, 2]);
      await run(nodes, folder);
    } finally {
      for (const node of nodes) await node.stop();
    }
  });
}

const ONE_YEAR_RETENTION = 'topics: [{ match: "orders*", retention: { ms: 365d } }]';

test('a reload rejects rules that put an existing topic at risk as a side effect, and accepts explicit limits', () =>
  withNode({}, async (node, folder) => {
    await node.storage.createTopic('orders');
    const settings = () => node.storage.topic('orders').settings;
    for (const [before, after, why] of [
      ['topics: []', 'topics: [{ match: "*", engine: memory }]', /orders \(engine memory promises none/],
      ['topics: []', 'defaults: { engine: memory }', /engine memory promises none/],
      [
        ONE_YEAR_RETENTION,
        'topics: [{ match: "ordres*", retention: { ms: 365d } }]',
        /retention.ms would fall back .* rule orders\*/,
      ],
      [
        ONE_YEAR_RETENTION,
        ONE_YEAR_RETENTION.replace('[', '[{ match: "*s", maxDeliveries: 3 }, '),
        /retention.ms would fall back/,
      ],
      ['topics: [{ match: orders, cleanup: compact }]', 'topics: []', /cleanup would fall back from compact/],
    ]) {
      await reload(node, folder, before);
      const kept = settings();
      await expect(reload(node, folder, after)).rejects.toMatchObject({
        code: 'RULES_RISK_DATA',
        message: expect.stringMatching(why),
      });
      expect(settings()).toEqual(kept);
    }
    await reload(
      node,
      folder,
      'topics: [{ match: orders, cleanup: delete, retention: { ms: 1h } }, { match: "*", engine: memory }]',
    );
    expect(settings()).toMatchObject({ engine: 'local', retention: { ms: 3_600_000 } });
    await node.storage.alterTopic('orders', { engine: 'memory' }, { allowWeakerDurability: true });
    await reload(node, folder, 'defaults: { engine: memory }');
    expect(node.storage.topicDefaults.settings.engine).toBe('memory');
  }));

test('applying the rules of a node with an older configuration needs --accept-data-loss', () =>
  withCluster(async ([one, two], folder) => {
    const apply = (node, ...flags) => command(['cluster', 'rules', '--apply', ...flags], { node });
    const retention = () => two.storage.topic('orders')?.settings.retention.ms / 86_400_000;
    await reload(one, folder, ONE_YEAR_RETENTION);
    // clients of earlier releases send no body
    expect((await fetch(`${urlOf(one)}/api/v1/cluster/rules/apply`, { method: 'POST' })).status).toBe(200);
    await one.storage.createTopic('orders');
    await expect.poll(retention).toBe(365);
    expect(await apply(two)).toMatchObject({ code: 1, error: expect.stringMatching(/^RULES_RISK_DATA: .*orders/) });
    expect(retention()).toBe(365);
    expect(await apply(two, '--accept-data-loss')).toMatchObject({ code: 0 });
    await expect.poll(retention).toBe(7);

    await reload(one, folder, 'engines: { extra: { use: memory } }\ntopics: [{ match: "fast*", engine: extra }]');
    expect((await apply(one)).error).toMatch(/^ENGINE_UNKNOWN: /);
  }));

test("cluster move rejects a shard whose records are on its owner's disk, whichever node gets the request", () =>
  withCluster(async (nodes) => {
    const move = (node, to) => command(['cluster', 'move', 'orders', '0', '--to', `${to}`], { node });
    const topic = await nodes[0].storage.createTopic('orders');
    const owners = () => nodes.map(({ storage }) => storage.topic('orders') && storage.ownerOf(topic, 0).node);
    for (const to of [2, 1]) {
      expect(await move(nodes[0], to)).toMatchObject({ code: 0 });
      await expect.poll(owners).toEqual([to, to]);
    }
    expect(await command(['pub', 'orders', 'a'], { node: nodes[0] })).toMatchObject({ code: 0 });
    for (const node of nodes) expect((await move(node, 2)).error).toMatch(/^ONLY_COPY: orders\/0 cannot move: node 1/);
    expect(await move(nodes[1], 1)).toMatchObject({ code: 0 });
  }));

test('retention cannot be enabled on an internal topic that stores broker state', () =>
  withNode({}, async (node) => {
    await node.storage.internalTopic('__groups');
    for (const flags of [
      ['--cleanup', 'delete'],
      ['--cleanup', 'compact,delete'],
      ['--reset', 'cleanup'],
    ])
      expect((await command(['topic', 'alter', '__groups', ...flags], { node })).error).toMatch(
        /^TOPIC_INVALID: .*compact/,
      );
    expect(await command(['topic', 'alter', '__groups', '--segment-bytes', '8MiB'], { node })).toMatchObject({
      code: 0,
    });
  }));

test('topic alter warns about a single replica or a quorum of one', () =>
  withNode({ sets: ['engines.journal.use=journal', 'defaults.engine=journal'] }, async (node) => {
    await node.storage.createTopic('orders');
    const alter = async (json) =>
      Object.values(await command(['topic', 'alter', 'orders', '--engine-settings', json], { node })).join();
    expect(await alter('{"replicas":1}')).toContain('With one replica');
    expect(await alter('{"quorum":1}')).toContain('With a quorum of one');
    expect(await alter('{"replicas":3}')).not.toContain('With ');
  }));

test('the records of an engine that was removed from the configuration are kept until topic recover abandons them', () =>
  inFolder(async (folder) => {
    const withRunningNode = async (sets, run) => {
      const node = await startNode(await configIn(folder, sets), { logger: silentLogger });
      await run((...words) => command(words, { node }), node).finally(() => node.stop());
    };
    const extra = ['engines.extra.use=local-file'];
    await withRunningNode(extra, async (run) => {
      await run('topic', 'create', 'orders', '--engine', 'extra');
      await run('pub', 'orders', 'a');
    });
    await withRunningNode([], async (_, node) =>
      expect(node.status().problems).toMatchObject([{ code: 'ENGINE_UNKNOWN' }]),
    );
    await withRunningNode(extra, async (_, { storage }) => {
      const read = await storage.shard(storage.topic('orders'), 0).read(0, { maxBytes: 1024 });
      expect(read.next).toBe(1);
    });
    await withRunningNode([], async (run, node) => {
      await run('topic', 'alter', 'orders', '--engine', 'local');
      const recovered = await run('topic', 'recover', 'orders', '--accept-loss', '--json');
      expect(recovered).toMatchObject({ code: 0, error: '' });
      expect(JSON.parse(recovered.out)).toEqual([{ shard: 0, base: 0, end: 1 }]);
      expect(await run('pub', 'orders', 'b')).toMatchObject({ code: 0 });
      await expect.poll(() => node.status().problems).toEqual([]);
    });
  }));

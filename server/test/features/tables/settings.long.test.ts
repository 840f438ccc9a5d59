import { ALL_INTERNAL_TOPICS } from '@robustmq/core/internal/broker';
import { resolveSettings, tableSettingsOf } from '@robustmq/core/internal/settings';
import { MemoryMeta } from '@robustmq/core/testing';
import { Kafka, logLevel } from 'kafkajs';
import { expect, test } from 'vitest';
import { restoredOverrides } from '../../../../core/src/snapshot/restored-settings.ts';
import { errorOf, run, withNodes } from '../../support/engine-nodes.ts';
import { withStore } from '../../support/engine-stores.ts';
import { command, configIn, inFolder, portOf, withNode } from '../../support/node-fixture.ts';
import { lake, POLL, warningsOf } from './tables.ts';

const rule = (table) => `topics=[{ match: "t*", table: ${table} }]`;
const policyOf = async (...sets) => (await inFolder((folder) => configIn(folder, sets))).policy;
const IN_DIRECTORY = { to: 'directory', every: 60_000, retention: -1 };

test.each([
  [[], undefined],
  [['topics=[{ match: "t*", shards: 2 }]'], undefined],
  [[rule('{}')], IN_DIRECTORY],
  [[rule('{ every: 5s, retention: never }')], { ...IN_DIRECTORY, every: 5000 }],
  [['defaults.table={}'], undefined],
  [['defaults.table.to=directory'], IN_DIRECTORY],
  [['defaults.table.every=5s'], undefined],
  [['defaults.table.every=5s', rule('{}')], { ...IN_DIRECTORY, every: 5000 }],
  [['defaults.table.to=directory', rule('{ to: none }')], undefined],
])('%j gives a topic the table %j', async (sets, expected) => {
  expect(tableSettingsOf(resolveSettings('t', {}, await policyOf(...sets)).settings)).toEqual(expected);
});

test.each([
  [[rule('true')], /Write \{\} to turn it on/],
  [[rule('lake')], /Its settings are to, every, retention/],
  [[rule('{ to: directroy }')], /Did you mean directory/],
  [[rule('{ to: memory }')], /engine memory cannot store tables/],
  [[rule('{ every: 60ms }')], /at least 1s/],
  [[rule('{ every: 2d }')], /at most 1d/],
  [[rule('{}'), 'meta.use=raft'], /unless tables.dir is set/],
  [[rule('{}'), 'engines.directory={ use: s3, bucket: archive }'], /ambiguous/],
  [['tables.memoryBytes=1MiB'], /at least 64MiB/],
])('check refuses %j', async (sets, message) => {
  const { code, error } = await inFolder((cwd) =>
    command(['check', ...sets.flatMap((set) => ['--set', set])], { cwd }),
  );
  expect(error).toMatch(message);
  expect(code).not.toBe(0);
});

test('a request for an unusable table is refused, and internal topics get none', () =>
  withNode({ sets: ['defaults.table.to=directory'] }, async (node) => {
    expect(await errorOf(node, 'topic create t --table-to lake')).toMatch(/^ENGINE_UNKNOWN.*directory, none/s);
    await run(node, 'topic create t --table-to none');
    expect(await errorOf(node, 'topic alter t --table-to local')).toMatch(/cannot store tables/);
    await expect(node.storage.alterTopic('t', { table: { every: 1 } })).rejects.toThrow('table.every is 1');
    const { name, settings } = await node.storage.internalTopic(ALL_INTERNAL_TOPICS[0]);
    expect(settings.table).toBeUndefined();
    await expect(node.storage.alterTopic(name, { table: {} })).rejects.toThrow('cannot have a table');
  }));

test("Kafka's AlterConfigs resets the other settings and keeps the table", () =>
  withNode({}, async (node) => {
    await node.storage.createTopic('t', { overrides: { cleanup: 'compact', table: {} } });
    const admin = new Kafka({ brokers: [`127.0.0.1:${portOf(node, 'kafka')}`], logLevel: logLevel.NOTHING }).admin();
    const resources = [{ type: 2, name: 't', configEntries: [{ name: 'retention.ms', value: '1000' }] }];
    await admin.alterConfigs({ validateOnly: false, resources }).finally(() => admin.disconnect());
    expect(node.storage.topic('t').settings).toMatchObject({ cleanup: 'delete', table: { to: 'directory' } });
  }));

test("a reload is refused if a table's retention would fall back to a shorter default", () =>
  withNode({ sets: [rule('{ retention: 30d }')] }, async (node, folder) => {
    await node.storage.createTopic('t');
    const config = await configIn(folder, ['defaults.table.retention=1d', rule('{}')]);
    await expect(node.reload(config)).rejects.toThrow('table.retention would fall back');
  }));

test('a restored topic keeps its table settings under other defaults', async () => {
  const { settings } = resolveSettings('t', {}, await policyOf(rule('{}')));
  const policy = await policyOf('defaults.table={ to: none, retention: 1d }');
  const overrides = restoredOverrides({ name: 't', overrides: {}, settings }, policy, new Map());
  expect(resolveSettings('t', overrides, policy).settings.table).toEqual(IN_DIRECTORY);
});

test('a cluster refuses a table that some node could not write', () => {
  const meta = new MemoryMeta();
  return withStore((store) =>
    withNodes(meta, async ({ start, config }) => {
      const one = await start(1, lake(store));
      const two = await start(2, 'tables.dir=./shared');
      await expect.poll(() => one.storage.placement.nodes()).toHaveLength(2);
      expect(await errorOf(one, 'topic create t --table-every 1m')).toMatch(/unless tables.dir is set/);
      await expect(one.storage.sharePolicy((await config(1, rule('{}'))).policy)).rejects.toThrow('tables.dir');
      expect(await errorOf(one, 'topic create t --table-to lake')).toMatch(/"lake" on node 2/);
      await run(two, 'topic create t --table-to none');
    }),
  );
});

test('a rule that needs tables.dir does not stop a cluster from creating topics, and causes a warning', () =>
  withNodes(new MemoryMeta(), async ({ start }) => {
    const node = await start(1, rule('{}'));
    await run(node, 'pub t one');
    await expect.poll(() => warningsOf(node)[0]?.detail, POLL).toMatch(/unless tables.dir is set/);
    expect(node.status().ready).toBe(true);
  }));

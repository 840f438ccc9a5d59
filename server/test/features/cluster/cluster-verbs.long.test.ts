import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { loadConfig } from '@robustmq/core/internal/config';
import { expect, test } from 'vitest';
import { freePort } from '../../../../test/support/free-port.ts';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../../src/node/plugins.ts';
import { command, FREE_PORTS, inFolder, withNode } from '../../support/node-fixture.ts';

const withNewCluster = async (run) =>
  withNode({ sets: [`meta.port=${await freePort()}`], world: { begin: { kind: 'init' } } }, run);

test('the cluster commands show the nodes and explain invalid operations', () =>
  withNewCluster(async (node) => {
    const run = (...words) => command(['cluster', ...words], { node });
    await node.storage.createTopic('orders', { overrides: { shards: 3 } });
    const shown = JSON.parse((await run('status', '--json')).out);
    expect(shown).toMatchObject({
      asked: 1,
      controller: 1,
      nodes: [{ id: 1, state: 'up', shards: expect.any(Number) }],
      meta: { leader: 1, members: [{ id: 1, isVoter: true }] },
    });
    expect((await run('status')).out).toMatch(/^1 \* +up .*controller, metadata leader$/m);
    expect((await run('members')).out).toMatch(/^1 +127.0.0.1:\d+ +leader$/m);
    expect(await run('balance')).toMatchObject({ code: 0, out: 'Nothing has to move.\n' });
    for (const [words, error] of [
      [['remove', '1'], /^USAGE: .*--machine-is-off/],
      [['remove', '1', '--machine-is-off'], /^INVALID_ARGUMENT: node 1 is up. Stop it first/],
      [['remove', '7', '--machine-is-off'], /^INVALID_ARGUMENT: there is no node 7/],
      [['drain', 'two'], /^USAGE: "two" is not a valid node id/],
      [['drain', '2'], /^INVALID_ARGUMENT: no node 2 is up/],
      [['move', 'orders', '0'], /^USAGE: /],
      [['move', 'orders', '0', '--to', '2'], /^INVALID_ARGUMENT: no node 2 is up/],
      [['move', 'none', '0', '--to', '1'], /^TOPIC_UNKNOWN: /],
      [['move', 'orders', '3', '--to', '1'], /^SHARD_UNKNOWN: /],
      [['drain', '1', '--force'], /^ROLE_MISSING: no other broker/],
      [['join', '127.0.0.1:1'], /^USAGE: joining needs --token-file/],
      [['transfer', '2'], /^INVALID_ARGUMENT: /],
    ] as const)
      expect((await run(...words)).error, words.join(' ')).toMatch(error);
  }));

test("one node's topic rules take effect for the cluster once they are applied", () =>
  withNewCluster(async (node, folder) => {
    const file = join(folder, 'robust.yaml');
    await writeFile(file, 'topics: [{ match: "fast.*", engine: memory }]\n');
    const plugins = { engines: FIRST_PARTY_ENGINES, brokers: FIRST_PARTY_BROKERS };
    await node.reload(await loadConfig({ env: {}, cwd: folder, file, sets: FREE_PORTS, ...plugins }));
    expect(node.status().warnings).toMatchObject([{ code: 'RULES_DIFFER' }]);
    expect(node.status().ready).toBe(true);
    const shown = (await command(['cluster', 'rules'], { node })).out;
    expect(shown).toMatch(
      /^topics: \[\]$(?:.|\n)*^# This node's configuration says:\ntopics:\n {2}- match: fast\.\*$/m,
    );
    await command(['cluster', 'rules', '--apply'], { node });
    expect(node.status().warnings).toEqual([]);
    expect((await node.storage.createTopic('fast.1')).settings.engine).toBe('memory');
  }));

test('a standalone node rejects cluster commands', () =>
  withNode({}, async (node) => {
    expect((await command(['cluster', 'status'], { node })).error).toMatch(/^NOT_SUPPORTED: .*--cluster init/);
  }));

test.each([
  ['start', '[]', /^CONFIG_\w+ .*roles/],
  ['start', '[meta, brocker]', /^CONFIG_\w+ .*broker/],
  ['start', '[journal]', /^ROLES_INVALID: .*cannot run alone/],
  ['cluster init', '[broker, journal]', /^ROLES_INVALID: .*can only join/],
])('%s with the roles %s explains the error', (verb, roles, error) =>
  inFolder(async (cwd) => {
    const sets = [...FREE_PORTS, `roles=${roles}`].flatMap((set) => ['--set', set]);
    expect((await command([...verb.split(' '), ...sets], { cwd })).error).toMatch(error);
  }),
);

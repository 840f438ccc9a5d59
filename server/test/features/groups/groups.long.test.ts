import { encodeBatch, StorageError } from '@robustmq/core';
import { expect, test, vi } from 'vitest';
import { FakeGroups } from '../../support/fake-groups.ts';
import { type CommandResult, command, urlOf, withNode } from '../../support/node-fixture.ts';

const HOUR = 3_600_000;

test('group ls and describe show state, members, positions and lag', () =>
  withGroups(async ({ groups, run }) => {
    expect((await run('group', 'ls')).out).toMatch(/^No consumer groups yet/);
    groups.add(
      'billing',
      [{ topic: 'orders', shard: 0, offset: 4 }],
      [
        {
          id: 'c1-x',
          clientId: 'c1',
          host: '127.0.0.1',
          assigned: [0, 1].map((shard) => ({ topic: 'orders', shard })),
        },
      ],
    );
    groups.add('old', []);
    const table = (await run('group', 'ls')).out.split('\n').map((line) => line.split(/ +/));
    expect(table).toEqual([
      ['GROUP', 'STATE', 'MEMBERS', 'LAG', 'PROTOCOL'],
      ['billing', 'Stable', '1', '6', '-'],
      ['old', 'Empty', '0', '0', '-'],
      [''],
    ]);
    expect((await run('group', 'describe', 'billing')).out).toBe(`Group billing: Stable, assignor range, lag 6

MEMBER  CLIENT  HOST       ASSIGNMENT
c1-x    c1      127.0.0.1  orders 0-1

TOPIC   SHARD  COMMITTED  END  LAG  MEMBER
orders  0      4          10   6    c1-x
orders  1      -          0    -    c1-x
`);
    expect(JSON.parse((await run('group', 'describe', 'billing', '--json')).out)).toMatchObject({
      group: 'billing',
      lag: { records: 6, unknownShards: 0 },
      positions: [
        { topic: 'orders', shard: 0, offset: 4, end: 10, lag: 6 },
        { offset: null, lag: null },
      ],
    });
    expect(await run('group', 'describe', 'gone')).toMatchObject({
      code: 1,
      error: expect.stringMatching(/^GROUP_UNKNOWN/),
    });
  }));

test("control characters in client-chosen names are escaped for the operator's terminal", () =>
  withGroups(async ({ groups, run }) => {
    const name = 'a/b \u001b[2J%?ü';
    groups.add(name, [], [{ id: 'x\ny', clientId: '\u0007', host: 'h', assigned: [] }]);
    const { out } = await run('group', 'describe', name);
    expect(out).toContain('Group a/b \\u001b[2J%?ü: Stable');
    expect(out).toContain('x\\ny    \\u0007');
    expect((await run('group', 'ls')).out).not.toContain('\u001b');
  }));

test('group reset sets the offsets of a group without members to an offset or a time, and --dry-run only shows the result', () =>
  withGroups(async ({ groups, run, now }) => {
    groups.add('g', [{ topic: 'orders', shard: 0, offset: 4 }]);
    const positions = () => groups.all.get('g')?.positions;
    const reset = async (to: string, ...more: string[]): Promise<unknown> => {
      const { out, error } = await run('group', 'reset', 'g', '--topic', 'orders', '--to', to, '--json', ...more);
      return error === '' ? JSON.parse(out).map(({ offset }: { offset: number }) => offset) : error;
    };
    const dry = await run('group', 'reset', 'g', '--topic', 'orders', '--to', 'latest', '--dry-run');
    expect(dry.out).toBe(
      'TOPIC   SHARD  OLD  NEW\norders  0      4    10\norders  1      -    0\nGroup g could be moved.\n',
    );
    expect(positions()).toEqual([{ topic: 'orders', shard: 0, offset: 4 }]);
    expect(await reset('latest')).toEqual([10, 0]);
    expect(positions()).toEqual([
      { topic: 'orders', shard: 0, offset: 10 },
      { topic: 'orders', shard: 1, offset: 0 },
    ]);
    expect(await reset('earliest', '--shard', '0')).toEqual([0]);
    expect(await reset('7', '--shard', '0')).toEqual([7]);
    expect(await reset('99', '--shard', '0')).toEqual([10]);
    // the records are an hour apart, and the last has the current time
    expect(await reset('150m ago', '--shard', '0')).toEqual([7]);
    expect(await reset(new Date(now - 4.5 * HOUR).toISOString(), '--shard', '0')).toEqual([5]);
    expect(await reset(new Date(now - 4.5 * HOUR).toISOString().slice(0, 16), '--shard', '0')).toEqual([5]);
    expect(await reset('2000-01-01', '--shard', '0')).toEqual([0]);
    expect(await reset('2999-01-01', '--shard', '0')).toEqual([10]);
    for (const wrong of ['soon', '-1', 'never ago', '2030-13-01', '1h'])
      expect(await reset(wrong)).toMatch(/"code":"REQUEST_INVALID"/);
    expect(await reset('earliest', '--shard', '2')).toMatch(/"code":"SHARD_UNKNOWN"/);
    expect((await run('group', 'reset', 'g', '--topic', 'gone', '--to', 'latest')).error).toMatch(/^TOPIC_UNKNOWN/);
    expect((await run('group', 'reset', 'g', '--to', 'latest')).error).toMatch(
      /^USAGE: group reset needs --topic TOPIC/,
    );
    expect(positions()?.[0]?.offset).toBe(10);
  }));

test('group reset waits for a shard that moves', () =>
  withGroups(async ({ groups, node, run }) => {
    groups.add('g', [{ topic: 'orders', shard: 0, offset: 4 }]);
    const moving = node.storage.shard(node.storage.topic('orders'), 1);
    vi.spyOn(moving, 'offsets').mockRejectedValueOnce(new StorageError('NODE_DOWN', 'node 2 is down'));
    expect(await run('group', 'reset', 'g', '--topic', 'orders', '--to', 'latest')).toMatchObject({
      code: 0,
      error: '',
    });
    expect(groups.all.get('g')?.positions.map(({ offset }) => offset)).toEqual([10, 0]);
  }));

test('a group with members can be neither reset nor deleted', () =>
  withGroups(async ({ groups, run }) => {
    groups.add('g', [], [{ id: 'm', clientId: 'c', host: 'h', assigned: [] }]);
    const words = ['group', 'reset', 'g', '--topic', 'orders', '--to', 'latest'];
    for (const more of [[], ['--dry-run']])
      expect(await run(...words, ...more)).toMatchObject({
        code: 1,
        error: expect.stringMatching(/^GROUP_ACTIVE: group g has a member\. Stop its consumers first/),
      });
    expect((await run('group', 'delete', 'g')).error).toMatch(/^GROUP_ACTIVE/);
    groups.add('g', []);
    expect((await run('group', 'delete', 'g')).out).toBe('Group g deleted.\n');
    expect(groups.all.size).toBe(0);
  }));

test('a node reports when none of its brokers supports groups', () =>
  withNode({ change: (config) => ({ ...config, brokers: [] }) }, async (node) => {
    expect((await command(['group', 'ls'], { node })).error).toMatch(/^NOT_SUPPORTED: no broker on this node has/);
  }));

test('the lag metric has a bounded number of series, and covers shards that were not open', () =>
  withGroups(async ({ groups, node }) => {
    await node.storage.createTopic('wide', { overrides: { shards: 500 } });
    for (let i = 0; i < 1500; i++) groups.add(`g${i}`, [{ topic: 'orders', shard: 0, offset: i < 3 ? i : 9 }]);
    groups.add(
      'wide',
      Array.from({ length: 500 }, (_, shard) => ({ topic: 'wide', shard, offset: 0 })),
    );
    const scrape = async (): Promise<string> => (await fetch(`${urlOf(node)}/metrics`)).text();
    const text = await scrape();
    const series = text.match(/^robust_group_lag_records\{.*$/gm) ?? [];
    expect(series).toHaveLength(1001);
    expect(series.slice(0, 3)).toEqual(
      [10, 9, 8].map((lag, i) => `robust_group_lag_records{group="g${i}",topic="orders"} ${lag}`),
    );
    expect(series.at(-1)).toBe('robust_group_lag_records{group="",topic=""} 500');
    const unknownIn = (all: string): number => Number(/^robust_group_lag_unknown_shards (\d+)$/m.exec(all)?.[1]);
    expect(unknownIn(text)).toBeLessThan(500);
    await expect.poll(async () => unknownIn(await scrape())).toBe(0);
  }));

/**
 * Starts a node with a two-shard topic `orders`. The first shard has ten records an hour apart, the last with the
 * current time.
 */
function withGroups(
  run: (world: {
    readonly groups: FakeGroups;
    readonly node: Parameters<Parameters<typeof withNode>[1]>[0];
    readonly now: number;
    run(...words: string[]): Promise<CommandResult>;
  }) => Promise<void>,
): Promise<void> {
  const groups = new FakeGroups();
  return withNode({ change: groups.change }, async (node) => {
    const topic = await node.storage.createTopic('orders', { overrides: { shards: 2 } });
    const now = Date.now();
    const records = Array.from({ length: 10 }, (_, i) => ({
      timestamp: now - (9 - i) * HOUR,
      key: null,
      value: Buffer.from(`${i}`),
    }));
    await node.storage.shard(topic, 0).append([encodeBatch(records)]);
    await node.storage.shard(topic, 1).offsets();
    await run({ groups, node, now, run: (...words) => command(words, { node }) });
  });
}

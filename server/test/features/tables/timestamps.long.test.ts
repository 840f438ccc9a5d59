import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { batchOf, rowsOf } from '../../../../tables/test/parquet/harness.ts';
import { run } from '../../support/engine-nodes.ts';
import { command, withNode } from '../../support/node-fixture.ts';
import { tableWith } from './tables.ts';

const TIMESTAMPS = [-1, 0, 1_700_000_000];

test.each(['7d', 'never'])(
  'with a retention of %s, records with no timestamp or one in seconds become rows',
  (retention) =>
    withNode({}, async (node) => {
      const startedAt = Date.now();
      await run(node, `topic create t --table-every 1s --table-retention ${retention}`);
      await node.storage
        .shard(node.storage.topic('t'), 0)
        .append([batchOf(TIMESTAMPS.map((timestamp) => ({ timestamp })))]);
      const { location } = await tableWith(node, TIMESTAMPS.length);
      const files = globSync(`${location}/**/*.parquet`).map((path) => ({
        content: new Uint8Array(readFileSync(path)),
      }));
      const rows = await rowsOf(...files);
      expect(rows).toHaveLength(TIMESTAMPS.length);
      for (const { offset, timestamp, error } of rows) {
        const [sent, stored] = [TIMESTAMPS[offset], Number(timestamp) / 1000];
        if (retention === 'never') expect([stored, error]).toEqual([sent, undefined]);
        else expect([stored >= startedAt, error]).toEqual([true, expect.stringContaining(`timestamp ${sent} `)]);
      }
    }),
);

test('topic alter says when a retention deletes rows of the table', () =>
  withNode({}, async (node) => {
    const alter = async (flags) => {
      const { out, error } = await command(`topic alter t ${flags}`.split(' '), { node });
      return out + error;
    };
    await run(node, 'topic create t');
    expect(await alter('--table-retention 30d --table-every 1s')).not.toContain('deletes');
    await node.storage.shard(node.storage.topic('t'), 0).append([batchOf([{ timestamp: Date.now() }])]);
    await tableWith(node, 1);
    expect(await alter('--table-retention 3d --dry-run')).toMatch(
      /from 30d to 3d\.\nIf the table has rows .* 3d ago, this deletes/,
    );
    for (const flags of ['--table-retention 60d', '--table-retention never', '--table-to none --table-retention 3d'])
      expect(await alter(flags)).not.toContain('deletes');
    expect(await alter('--table-to directory --dry-run')).toMatch(/^(?!.*changes from).*this deletes them/s);
  }));

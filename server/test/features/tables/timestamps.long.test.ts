import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { batchOf, rowsOf } from '../../../../tables/test/parquet/harness.ts';
import { run } from '../../support/engine-nodes.ts';
import { withNode } from '../../support/node-fixture.ts';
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

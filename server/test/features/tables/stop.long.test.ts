import { join } from 'node:path';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { readTable } from '../../../../test/released/a633bc55/iceberg.mjs';
import { run, withNodes } from '../../support/engine-nodes.ts';
import { append } from '../snapshots/site.ts';
import { tableWith } from './tables.ts';

const SETS = ['tables.dir=./shared', 'node.drainTimeoutMs=1m'];

test.each([
  ['memory', 1],
  ['local', 1],
  ['memory', 2],
])('a clean stop copies every acknowledged record of a topic on %s, with %i nodes', (engine, count) =>
  withNodes(count > 1 ? new MemoryMeta() : undefined, async ({ start, folder }) => {
    const nodes = [];
    while (nodes.length < count) nodes.push(await start(nodes.length + 1, ...SETS));
    await run(nodes[0], `topic create t --shards 1 --engine ${engine} --table-every 1h`);
    for (const node of nodes) await tableWith(node, 0);
    const { storage } = nodes[0];
    const owner = nodes[storage.ownerOf(storage.topic('t'), 0).node - 1];
    const entry = nodes.find((node) => node !== owner) ?? owner;
    await append(entry, 't', ['first']);
    let rows = 1;
    const produce = async () => {
      for (; ; rows++) await append(entry, 't', ['more']).then(() => new Promise(setImmediate));
    };
    await Promise.all([expect(produce()).rejects.toThrow(), owner.stop()]);
    expect((await readTable(join(folder, 'shared/t'))).rows).toHaveLength(rows);
  }),
);

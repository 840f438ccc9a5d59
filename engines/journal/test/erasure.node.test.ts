import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeBatch } from '@robustmq/core';
import { expect, test } from 'vitest';
import { createSegment, Nodes } from './nodes.ts';

test("a deleted segment's records leave the write-ahead log of every replica", async () => {
  const nodes = await Nodes.start(1, 2, 3);
  const value = Buffer.from('a record that must be forgotten');
  const holders = async () => {
    const found = new Set();
    for (const [node, engine] of nodes.engines) {
      await engine.maintain({ requestBudget: 10, signal: new AbortController().signal, eraseWithinMs: 0 });
      const dir = join(nodes.dirOf(node), 'wal');
      for (const name of await readdir(dir))
        if (name.endsWith('.wal') && (await readFile(join(dir, name))).includes(value)) found.add(node);
    }
    return [...found];
  };
  const writer = await createSegment(nodes.engines.get(1), 'records');
  await writer.append([encodeBatch([{ key: null, value, timestamp: 1 }], { baseOffset: 0 })], { base: 0 });
  await writer.seal();
  await expect.poll(holders).toEqual([1, 2, 3]);
  await nodes.engines.get(1).delete('records');
  await expect.poll(holders).toEqual([]);
});

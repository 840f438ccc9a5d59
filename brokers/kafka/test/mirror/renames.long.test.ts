import { systemClock } from '@robustmq/core';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { Reports } from '../../src/mirror/reports.ts';
import { following, Side, sourceAt, startMirror } from './sides.ts';

test('a renamed source keeps its mirrors, even excluded ones, but takes none of a removed source', async () => {
  const { source, target, mirror: first } = await following();
  await first.close();
  const other = await Side.open({ context: { node: { id: 1, clusterId: 'other' } } });
  await other.write('t-foreign', ['a']);
  for (const name of ['t-excluded', 'removed']) await source.write(name, ['a']);
  const sources = [
    sourceAt(source.port, { topics: ['t*'] }),
    sourceAt(source.port, { name: 'second', topics: ['removed'] }),
    sourceAt(other.port, { name: 'third' }),
  ];
  const names = ['t', 't-excluded', 'removed', 't-foreign'];
  const second = startMirror(source, target, { sources });
  for (const name of names) await second.reaches(name, { lagRecords: 0 });
  await second.close();

  startMirror(source, target, { sources: [sourceAt(source.port, { name: 'new', topics: ['t*', '!t-excluded'] })] });
  for (const name of ['t', 't-excluded']) {
    await source.write(name, ['later']);
    await expect.poll(() => target.records(name)).toEqual(await source.records(name));
  }
  expect(names.map((name) => target.storage.topic(name).mirror.source)).toEqual(['new', 'new', 'second', 'third']);
});

test('a rolling restart renames a source once, when every node has the new name', async () => {
  const source = await Side.open();
  const [cluster, calls] = [new Nodes(), new LocalNodes(systemClock)];
  onTestFinished(() => cluster.close());
  const nodes = [await cluster.start(1), await cluster.start(2)];
  await source.storage.createTopic('t', { overrides: { shards: 2 } });
  const renames = [];
  const start = (id, name) =>
    startMirror(source, nodes[id - 1], {
      sources: [sourceAt(source.port, { name, groups: [] })],
      node: { id },
      nodes: calls.of(id),
      beforeRename: async (_, to) => void renames.push(to),
    });
  const asked = vi.spyOn(Reports.prototype, 'sourcesElsewhere');
  const before = [start(1, 'old'), start(2, 'old')];
  await before[0].caughtUp('t');
  await before[0].close();
  const mirror = start(1, 'new');
  await expect.poll(() => asked.mock.calls.length).toBeGreaterThan(3);
  expect(renames).toEqual([]);
  await before[1].close();
  start(2, 'new');
  for (const shard of [0, 1]) await source.write('t', ['a'], shard);
  await mirror.caughtUp('t');
  expect(new Set(renames)).toEqual(new Set(['new']));
});

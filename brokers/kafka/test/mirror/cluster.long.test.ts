import { systemClock } from '@robustmq/core';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test } from 'vitest';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { Side, sourceAt, startMirror } from './sides.ts';

test('three nodes share the shards, take over those of a failed node, and promote at the same time', async () => {
  const source = await Side.open();
  const [cluster, calls] = [new Nodes(), new LocalNodes(systemClock)];
  onTestFinished(() => cluster.close());
  const nodes = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
  await source.storage.createTopic('t', { overrides: { shards: 6 } });
  const write = (value: string) => Promise.all([0, 1, 2, 3, 4, 5].map((shard) => source.write('t', [value], shard)));
  await write('a');
  const sources = [sourceAt(source.port, { groups: [] })];
  const mirrors = nodes.map((node, i) =>
    startMirror(source, node, { sources, node: { id: i + 1 }, nodes: calls.of(i + 1) }),
  );
  await mirrors[0].caughtUp('t');
  expect(new Set((await mirrors[0].statusOf('t')).shards.map(({ node }) => node)).size).toBe(3);

  await write('b');
  await Promise.all([mirrors[2].close(), cluster.kill(3)]);
  await write('c');
  await mirrors[0].caughtUp('t');
  const promoted = [{ topic: 't', ends: [3, 3, 3, 3, 3, 3] }];
  expect(await Promise.all([mirrors[0].promote(['t']), mirrors[1].promote(['t'])])).toEqual([promoted, promoted]);
  const topic = nodes[0].storage.topic('t');
  for (let index = 0; index < 6; index++) {
    const { storage } = nodes[nodes[0].storage.ownerOf(topic, index).node - 1];
    expect(await readAll(storage.shard(topic, index))).toEqual(['0:a', '1:b', '2:c']);
  }

  // one node watches the source, and each reports what it finds
  await source.write('t', ['late']);
  for (const mirror of mirrors.slice(0, 2)) await mirror.reaches('t', { error: expect.stringContaining('offset 3') });
  expect(mirrors.slice(0, 2).filter((mirror) => mirror.localStatus().topics[0].error)).toHaveLength(1);

  await write('later');
  const copies = await Promise.all(mirrors.slice(0, 2).map((mirror) => mirror.copyLate('t')));
  expect(copies[0].records + copies[1].records).toBe(7);
  for (let index = 0; index < 6; index++) {
    const { storage } = nodes[nodes[0].storage.ownerOf(topic, index).node - 1];
    expect(await readAll(storage.shard(topic, index))).toEqual((await source.records('t'))[index]);
  }
});

test('1,000 partitions in 125 topics are copied, compared after a restart and promoted', async () => {
  const [source, target] = [await Side.open(), await Side.open()];
  const names = Array.from({ length: 125 }, (_, i) => `t${i}`);
  for (const name of names) await source.storage.createTopic(name, { overrides: { shards: 8 } });
  const sources = [sourceAt(source.port, { refreshIntervalMs: 1000 })];
  for (const value of ['a', 'b']) {
    for (const name of names) await Promise.all(Array.from({ length: 8 }, (_, i) => source.write(name, [value], i)));
    const mirror = startMirror(source, target, { sources });
    await expect
      .poll(
        () =>
          mirror
            .localStatus()
            .topics.flatMap(({ shards }) => shards)
            .filter(({ lagRecords }) => lagRecords === 0).length,
      )
      .toBe(1000);
    if (value === 'b') expect(await mirror.promote(names)).toHaveLength(125);
    await mirror.close();
  }
  for (const name of names) expect(await target.records(name)).toEqual(await source.records(name));
});

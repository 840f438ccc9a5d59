import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ENGINES, Stores } from '../../faults/matrix/engines.ts';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';
import type { ApacheKafka } from '../../support/servers/apache-kafka.ts';
import { until } from '../../support/wait.ts';
import { whileWriting } from './load.ts';
import { Logs } from './logs.ts';
import { following, mirrorsOf, promoteEventually, startNodes, startSource } from './sides.ts';
import { Writer } from './writer.ts';

const CHOSEN = process.env.ROBUST_TEST_ENGINES?.split(',');
const DURABLE = ENGINES.filter(({ name, durability }) => durability !== 'none' && (CHOSEN?.includes(name) ?? true));

let kafka: ApacheKafka;
beforeAll(async () => {
  kafka = await startSource();
});
afterAll(() => kafka?.stop());

test('each durable engine keeps an exact copy through kill -9 of either side, also during promotion', async () => {
  const stores = new Stores();
  onTestFinished(() => stores.stop());
  const all = DURABLE.map(({ name }) => new Logs(kafka.port, `on-${name}`));
  const instances = await Array.fromAsync(
    DURABLE,
    async ({ name, settings }) => `engines.on-${name}=${JSON.stringify(await settings(stores, 'mirror'))}`,
  );
  const rules = all.map(({ name }) => ({ match: `${name}.*`, engine: name }));
  await Promise.all(all.map((logs) => logs.create()));
  const nodes = await startNodes(1, [following(kafka, 'on-*'), ...instances, `topics=${JSON.stringify(rules)}`]);
  await runWithCrashes(nodes, all);
});

test('three nodes keep an exact copy through kill -9 of each and of the source, also during promotion', async () => {
  const logs = new Logs(kafka.port, 'cluster');
  await logs.create();
  await runWithCrashes(await startNodes(3, [following(kafka, 'cluster.*')]), [logs]);
});

async function runWithCrashes(nodes: ClusterNodes, all: readonly Logs[]): Promise<void> {
  const topics = all.flatMap((logs) => logs.topics);
  await whileWriting(all, async () => {
    await untilAllAdvance(nodes, 1, topics);
    // node 1 began to copy before the others had joined, so its first segments have one replica
    if (nodes.ids.length > 1)
      await until('all replicas', async () => (await nodes.status(1)).replicas?.underReplicated === 0);
    for (const id of nodes.ids) {
      await nodes.node(id).kill();
      const [survivor] = nodes.others(id);
      if (survivor !== undefined) await untilAllAdvance(nodes, survivor, topics);
      await nodes.start(id);
      await untilAllAdvance(nodes, id, topics);
    }
    await kafka.restart();
    await untilAllAdvance(nodes, 1, topics);
  });
  for (const logs of all) await logs.expectCopyAt(nodes.port('kafka'));
  expect((await nodes.command(1, 'mirror', 'verify')).match(/: equal/g)).toHaveLength(topics.length);

  for (const logs of all) await logs.write();
  for (const logs of all) await logs.abortOpen();
  const [even, odd] = [0, 1].map((rest) => topics.filter((_, i) => i % 2 === rest));
  await interruptPromotion(nodes, even, async () => {
    await nodes.node(1).kill();
    await nodes.start(1);
  });
  await interruptPromotion(nodes, odd, () => kafka.restart());
  for (const logs of all) await logs.expectPromotedAt(nodes.port('kafka'));
  using source = await Writer.open(kafka.port);
  for (const topic of topics) {
    using copy = await Writer.open(await nodes.portOf(topic, 0));
    expect(await copy.send(topic, ['new']), topic).toBe(await source.endOf(topic));
  }
}

/** Waits until every shard has copied more records. */
async function untilAllAdvance(nodes: ClusterNodes, id: number, topics: readonly string[]): Promise<void> {
  const firstEnds = new Map<string, number>();
  await until('every shard to copy', async () => {
    const mirrors = await mirrorsOf(nodes, id);
    const waiting = mirrors.flatMap(({ topic, shards, stop }) =>
      shards.flatMap(({ shard, end, error }) => {
        const name = `${topic}/${shard}`;
        if (end !== undefined && !firstEnds.has(name)) firstEnds.set(name, end);
        return end !== undefined && end > (firstEnds.get(name) ?? end) ? [] : `${name}: ${stop?.message ?? error}`;
      }),
    );
    return (mirrors.length === topics.length && waiting.length === 0) || `${mirrors.length} topics; ${waiting}`;
  });
}

/** Crashes a side as soon as the promotion has marked a topic. Timing decides which step that interrupts. */
async function interruptPromotion(nodes: ClusterNodes, topics: string[], crash: () => Promise<void>): Promise<void> {
  let isOver = false;
  const promotion = promoteEventually(nodes, topics).finally(() => {
    isOver = true;
  });
  const interrupt = async (): Promise<void> => {
    let state = 'following';
    while (state === 'following' && !isOver)
      state = JSON.parse(await nodes.admin(1, 'GET', `topics/${topics[0]}`)).mirror.state;
    await crash();
  };
  await Promise.all([promotion, interrupt()]);
}

import assert from 'node:assert/strict';
import { encodeBatch } from '@robustmq/core';
import type { LayoutJson } from '../../../../server/src/features/topics/layout-routes.ts';
import { numbered } from '../../../support/bridge-site.ts';
import type { ClusterNodes } from '../../../support/cluster-nodes.ts';
import { freePort } from '../../../support/free-port.ts';
import { KafkaWire } from '../../../support/kafka-wire.ts';
import { until } from '../../../support/wait.ts';
import { type Feature, LOADED_TOPIC, readShard, SHARDS, type Stage } from './feature.ts';

const IDLE_TOPIC = 'history';
const IDLE_VALUES = numbered(100);
/** The stand-in of the released samples listens this far above `FIRST_PORT`. */
const STORE_PORT_OFFSET = 7;

const archiveWith = (coldAfter: string) => ({
  to: 'warm',
  after: '1s',
  keepLocal: 0,
  tiers: [{ to: 'cold', after: coldAfter }],
});

/**
 * The loaded topic's segments keep moving to the cold tier. That would hide a node that moves them back, so an idle
 * topic has cold segments that are too young to become cold again.
 */
export class Tiers implements Feature {
  /** The settings that the nodes need. */
  readonly sets: readonly string[];
  readonly close: () => Promise<void>;
  #coldOffsets = 0;

  private constructor(port: number, close: () => Promise<void>) {
    const store = { use: 's3', endpoint: `http://127.0.0.1:${port}`, accessKeyId: 'test', secretAccessKey: 'test' };
    this.sets = ['warm', 'cold'].map((bucket) => `engines.${bucket}=${JSON.stringify({ ...store, bucket })}`);
    this.close = close;
  }

  static async open(folder: string): Promise<Tiers> {
    const port = await freePort();
    process.env.FIRST_PORT = `${port - STORE_PORT_OFFSET}`;
    const { startStore } = await import('../../../released/a633bc55/stand-ins.mjs');
    return new Tiers(port, (await startStore(folder)).close);
  }

  async begin(nodes: ClusterNodes): Promise<void> {
    const archive = archiveWith('4s');
    await nodes.admin(1, 'PATCH', `topics/${LOADED_TOPIC}`, { settings: { archive, segment: { bytes: 50_000 } } });
    await nodes.admin(1, 'POST', 'topics', { name: IDLE_TOPIC, settings: { shards: SHARDS, archive } });
    const records = IDLE_VALUES.map((value) => ({ timestamp: Date.now(), key: null, value: Buffer.from(value) }));
    for (let shard = 0; shard < SHARDS; shard++) {
      const wire = await KafkaWire.open(await nodes.portOf(IDLE_TOPIC, shard));
      const { error } = await wire.produce(IDLE_TOPIC, shard, encodeBatch(records)).finally(() => wire.close());
      assert.equal(error, 0);
    }
    await until('the idle topic to be cold', async () => {
      const offsets = await offsetsByTier(nodes, 1, IDLE_TOPIC);
      return offsets.cold === SHARDS * IDLE_VALUES.length || JSON.stringify(offsets);
    });
    // raising an age moves nothing back
    await nodes.admin(1, 'PATCH', `topics/${IDLE_TOPIC}`, { settings: { archive: archiveWith('1d') } });
  }

  async check(stage: Stage): Promise<void> {
    const { nodes, asked } = stage;
    // every node gets to own a shard with cold segments
    await Promise.all(nodes.ids.map((id, shard) => nodes.move(IDLE_TOPIC, shard, id)));
    const before = this.#coldOffsets;
    await until(`more than ${before} cold offsets`, async () => {
      this.#coldOffsets = (await offsetsByTier(nodes, asked, LOADED_TOPIC)).cold ?? 0;
      return this.#coldOffsets > before;
    });
    await expectIdleTopicCold(stage);
  }

  async finish(stage: Stage): Promise<string> {
    const total = stage.log.flat().length;
    await until(`all ${total} offsets to be cold`, async () => {
      const offsets = await offsetsByTier(stage.nodes, stage.asked, LOADED_TOPIC);
      return offsets.cold === total || JSON.stringify(offsets);
    });
    for (const [shard, values] of stage.log.entries())
      assert.deepEqual(await readShard(stage.nodes, LOADED_TOPIC, shard), values);
    await expectIdleTopicCold(stage);
    return `${total} records reached the cold tier, and ${SHARDS * IDLE_VALUES.length} idle ones stayed there`;
  }
}

async function expectIdleTopicCold({ nodes, asked }: Stage): Promise<void> {
  for (let shard = 0; shard < SHARDS; shard++)
    assert.deepEqual((await readShard(nodes, IDLE_TOPIC, shard)).map(String), IDLE_VALUES);
  assert.deepEqual(await offsetsByTier(nodes, asked, IDLE_TOPIC), { cold: SHARDS * IDLE_VALUES.length });
}

/** Waits for a report that covers all shards, because a shard that is moving is not counted. */
async function offsetsByTier(nodes: ClusterNodes, asked: number, topic: string): Promise<Record<string, number>> {
  let tiers: LayoutJson['tiers'] = [];
  await until(`the layout of ${topic}`, async () => {
    const layout: LayoutJson = JSON.parse(await nodes.admin(asked, 'GET', `topics/${topic}/layout`));
    tiers = layout.tiers;
    return layout.shards.find(({ error }) => error !== undefined)?.error ?? true;
  });
  return Object.fromEntries(tiers.flatMap(({ instance, offsets }) => (offsets > 0 ? [[instance, offsets]] : [])));
}

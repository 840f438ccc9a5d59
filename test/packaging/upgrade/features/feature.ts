import { checkBatch, decodeRecords, forEachBatch } from '@robustmq/core';
import type { ClusterNodes } from '../../../support/cluster-nodes.ts';
import { KafkaWire } from '../../../support/kafka-wire.ts';
import { until } from '../../../support/wait.ts';

/** The topic that `Workload` adds first. It has the tiers, the table and the bridge. */
export const LOADED_TOPIC = 'journal-1';
export const SHARDS = 3;

/** A feature that stays in use while nodes are replaced. */
export interface Feature {
  /** Called once all nodes and the load have started. */
  begin?(nodes: ClusterNodes): Promise<void>;
  /** Checks that the feature has kept its state and still makes progress. */
  check(stage: Stage): Promise<void>;
  /**
   * Checks the final state, after the load has ended.
   * @returns what was verified, with figures
   */
  finish(stage: Stage): Promise<string>;
  close?(): Promise<void> | void;
}

export interface Stage {
  readonly nodes: ClusterNodes;
  /** The node that was replaced last. Requests go to it. */
  readonly asked: number;
  /** The records that the loaded topic had when the stage began, by shard. */
  readonly log: readonly (readonly Buffer[])[];
}

/** The values of a shard from offset 0 to its current end. @throws if an offset is missing */
export async function readShard(nodes: ClusterNodes, topic: string, shard: number): Promise<Buffer[]> {
  const values: Buffer[] = [];
  const offsets: number[] = [];
  let end: number | undefined;
  // the shard may move to another node during the read
  await until(`a read of ${topic}/${shard}`, async () => {
    const wire = await KafkaWire.open(await nodes.portOf(topic, shard));
    try {
      do {
        const { error, highWatermark, records } = await wire.fetch(topic, shard, values.length, 4 << 20);
        if (error !== 0) return `error ${error}`;
        end ??= highWatermark;
        const from = values.length;
        const keep = (_header: unknown, at: number): void => {
          for (const { offset, value } of decodeRecords(records, {}, at)) {
            if (offset < from) continue;
            offsets.push(offset);
            values.push(Buffer.from(value ?? []));
          }
        };
        forEachBatch(records, keep, checkBatch);
        if (values.length === from && from < end) return `no records at offset ${from}`;
      } while (values.length < end);
      return true;
    } finally {
      wire.close();
    }
  });
  const gap = offsets.findIndex((offset, index) => offset !== index);
  if (gap >= 0) throw new Error(`${topic}/${shard} lacks offset ${gap}`);
  return values;
}

/** What an engine stores with a segment's first append, so that a restore can place it without a manifest. */
import { headCodec, headKey, type Procedure } from '../chain/chain.ts';
import type { Meta } from '../meta/port.ts';
import type { Clock } from '../runtime/world.ts';
import type { ChainView } from '../shard/chain-view.ts';
import { topicKey } from '../topics/table.ts';
import type { ArchivedTopic, MetaPosition } from './manifest.ts';
import { describeTopic } from './manifest-contents.ts';
import { manifestKey, manifestRowCodec, NEW_MANIFESTS } from './manifest-row.ts';

export interface SegmentLabel {
  readonly cluster: string;
  readonly topic: Omit<ArchivedTopic, 'shards'>;
  /** The topic existed at this position. */
  readonly asOf: MetaPosition;
  readonly logStart: number;
  /** The end of the shard's earlier records. */
  readonly follows: number;
  /** The offsets since then were skipped, not lost. */
  readonly isSkipped?: true;
  /** See `ArchivedSegment.gapLeftBy`. */
  readonly gapLeftBy?: Procedure | undefined;
}

export async function segmentLabel(
  { meta, clock, clusterId = '' }: { readonly meta: Meta; readonly clock: Clock; readonly clusterId?: string },
  { topic, index, rows, committed }: Pick<ChainView, 'topic' | 'index' | 'committed' | 'rows'>,
  instance: string,
): Promise<string> {
  const [head, manifests] = await Promise.all([meta.get(headKey(topic.id, index)), meta.get(manifestKey(instance))]);
  const { era = 0, durable } = manifests ? manifestRowCodec.decode(manifests.value, manifests.key) : NEW_MANIFESTS;
  // a promotion has an offset for each shard, so labels leave it out once a manifest has it
  const { promoted, ...described } = describeTopic(topic, clock.wall());
  const row = promoted && (await meta.get(topicKey(topic.name)));
  const isListed = row !== undefined && row.revision <= (durable.at(-1)?.topicsUpTo ?? 0);
  const gaps = rows.slice(rows.findLastIndex(({ state }) => state !== 'LOST') + 1);
  const label: SegmentLabel = {
    cluster: clusterId,
    topic: { ...described, ...(promoted && !isListed && { promoted }) },
    asOf: { era, revision: head?.revision ?? 0 },
    logStart: head === undefined ? 0 : headCodec.decode(head.value, head.key).logStart,
    follows: gaps[0]?.base ?? committed,
    ...(gaps.length > 0 && gaps.every(({ skipped }) => skipped) && { isSkipped: true }),
    gapLeftBy: gaps.at(-1)?.leftBy,
  };
  return JSON.stringify(label);
}

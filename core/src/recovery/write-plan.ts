/** Stores what a procedure has planned after lost history. */
import { headCodec, headKey, segmentCodec, segmentKey } from '../chain/chain.ts';
import { borrowed, referencePut } from '../chain/references.ts';
import { skipDisposableIds } from '../membership/disposable-rows.ts';
import type { MetaMutation } from '../meta/port.ts';
import { type MetaWriter, putAll } from '../meta/put-all.ts';
import { skipProducerIds } from '../topics/producer-ids.ts';
import type { ChainPlan } from './chain-plan.ts';
import { resumeSchemas, type SchemaRows } from './schema-rows.ts';
import type { Skips } from './skips.ts';

/**
 * Writes the head first, so that an interrupted plan never leaves a row whose sequence number can be used again.
 * @param together makes the plan atomic with these operations, so all must fit in one commit
 * @returns false if one of its guards has failed
 */
export async function writeChain(
  target: MetaWriter,
  { topicId, shard, head, rows }: ChainPlan,
  together?: Omit<MetaMutation, 'id'>,
): Promise<boolean> {
  const puts = [
    { key: headKey(topicId, shard), value: headCodec.encode(head) },
    ...borrowed(topicId, shard, rows).map(referencePut),
    ...rows.map((row) => ({ key: segmentKey(topicId, shard, row.seq), value: segmentCodec.encode(row) })),
    ...(together?.puts ?? []),
  ];
  if (together !== undefined) return (await target.meta.commit({ ...together, id: target.random.uuid(), puts })).ok;
  await putAll(target, puts);
  return true;
}

/** Skips the ids that the whole cluster shares. @param schemas an archive's rows, to add those that Meta lacks */
export async function skipIds({ meta, random }: MetaWriter, skips: Skips, schemas?: SchemaRows): Promise<void> {
  if (skips.schemaIds > 0) await resumeSchemas(meta, random, schemas ?? new Map(), skips.schemaIds);
  if (skips.nodeIds > 0) await skipDisposableIds(meta, random, skips.nodeIds);
  await skipProducerIds(meta, random, skips.producerIds, skips.needsProducerRange);
}

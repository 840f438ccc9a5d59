/** Stores what a procedure has planned after lost history. */
import { headCodec, headKey, segmentCodec, segmentKey } from '../chain/chain.ts';
import { skipDisposableIds } from '../membership/disposable-rows.ts';
import { META_LIMITS, type Meta, type MetaMutation } from '../meta/port.ts';
import type { Random } from '../runtime/world.ts';
import { skipProducerIds } from '../topics/producer-ids.ts';
import type { ChainPlan } from './chain-plan.ts';
import { resumeSchemas, type SchemaRows } from './schema-rows.ts';
import type { Skips } from './skips.ts';

export interface MetaWriter {
  readonly meta: Meta;
  readonly random: Random;
}

export type Put = NonNullable<MetaMutation['puts']>[number];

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

/** Writes the rows in as few commits as Meta's limits allow. */
export async function putAll({ meta, random }: MetaWriter, all: AsyncIterable<Put> | Iterable<Put>): Promise<void> {
  let puts: Put[] = [];
  let bytes = 0;
  for await (const put of all) {
    const size = Buffer.byteLength(put.key) + put.value.length;
    if (puts.length === META_LIMITS.operations || bytes + size > META_LIMITS.bytes) {
      await meta.commit({ id: random.uuid(), puts });
      puts = [];
      bytes = 0;
    }
    puts.push(put);
    bytes += size;
  }
  if (puts.length > 0) await meta.commit({ id: random.uuid(), puts });
}

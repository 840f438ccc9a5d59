import type { AppendResult, BrokerContext, Shard } from '@robustmq/core';
import type { AppendLink } from '@robustmq/core/internal/broker';
import { ForwardedAppends } from '@robustmq/core/internal/cluster';

export type IdempotentAppend = (
  shard: Shard,
  batches: readonly Uint8Array[],
  link?: AppendLink,
) => Promise<AppendResult>;

/**
 * Appends as one idempotent producer per shard, and retries for `timeoutMs` with the same sequence number. Core does so
 * only for appends that it forwards, which leaves out those in flight when this node loses a shard.
 */
export function idempotentAppends(
  { storage, clock }: Pick<BrokerContext, 'storage' | 'clock'>,
  timeoutMs: number,
): IdempotentAppend {
  const producers = new WeakMap<Shard, ForwardedAppends>();
  // reserves a block of ids now, so that a shard's first append does not need Meta
  storage.allocateProducerId().catch(() => {});
  const open = (shard: Shard): ForwardedAppends => {
    // the shard reports a stop or a move itself, and a shared signal would keep deleted shards in memory
    const { signal } = new AbortController();
    const producer = new ForwardedAppends({
      where: `${shard.topic.name}/${shard.index}`,
      clock,
      signal,
      timeoutMs,
      isOrdered: true,
      counters: { forwarded: { value: 0 }, forwardedAgain: { value: 0 } },
      route: () => ({ append: (batches) => shard.append(batches, { hasValidCrcs: true }), moved: signal }),
      instance: () => shard.topic.settings.engine,
      allocateProducerId: () => storage.allocateProducerId(),
    });
    producers.set(shard, producer);
    return producer;
  };
  return (shard, batches, link) => (producers.get(shard) ?? open(shard)).append(batches, undefined, link);
}

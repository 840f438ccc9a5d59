import { readHeader, type Shard, type Topic } from '@robustmq/core';
import type { MirrorPosition } from '@robustmq/core/internal/mirror';
import type { MirrorContext } from './context.ts';
import type { Fetched } from './fetcher.ts';

/** Before Kafka 3.1, a tombstone with an old timestamp may last for only one pause of the cleaner. */
const MAX_TRUSTED_MS = 10_000;

/**
 * Notices that the source has compacted records which the follower had not seen for a while. One of them may have been
 * the tombstone of a copied key, which only a comparison can tell.
 */
export class HoleWatch {
  readonly #context: MirrorContext;
  readonly #shard: Shard;
  /** Before the latest fetch was sent. */
  #askedAt: number;
  /** The copy lacks no tombstone from before this time. */
  #completeAt: number;

  constructor(context: MirrorContext, shard: Shard, { logStart, end }: MirrorPosition) {
    this.#context = context;
    this.#shard = shard;
    this.#askedAt = context.clock.monotonic();
    this.#completeAt = end > logStart ? Number.NEGATIVE_INFINITY : this.#askedAt;
  }

  /** Pass every response. The request for a comparison is stored first, so that it outlasts a crash. */
  async beforeStoring(from: number, { batches, end, highWatermark }: Fetched): Promise<void> {
    const { clock, mirrors } = this.#context;
    const { topic } = this.#shard;
    const now = clock.monotonic();
    const isTrusted = now - this.#completeAt < Math.min(topic.mirror?.settings.deleteRetentionMs ?? 0, MAX_TRUSTED_MS);
    if (end >= highWatermark) this.#completeAt = this.#askedAt;
    this.#askedAt = now;
    if (isTrusted || (topic.mirror?.keyCheck ?? 'running') !== 'running') return;
    const records = batches.reduce((sum, batch) => sum + readHeader(batch).recordCount, 0);
    const base = Math.min(from, batches[0] === undefined ? from : readHeader(batches[0]).baseOffset);
    if (records < end - base) await mirrors.setKeyCheck(topic, [undefined, 'running'], 'due');
  }
}

export function keyError({ name, mirror }: Topic): string | undefined {
  if (mirror?.keyCheck !== 'failed') return undefined;
  return `its keys differ from those of the source, which may have removed tombstones before they were copied. Delete the topic here to copy it again. Or delete the keys at the source again, and run: robust-server mirror resume ${name}`;
}

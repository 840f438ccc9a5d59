import type { Clock, ShardOffsets } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import type { MirroredShardStatus } from './status.ts';

const MAX_SAMPLES = 64;
/** A source answers a fetch well within this time, even if it has no records. */
const SILENT_AFTER_MS = 2000;
/** Enough to see a producer's pauses. Writes that are closer together count as one. */
const RECENT_WRITES = { count: 4, minPauseMs: 1000 };

type Gaps = NonNullable<ShardOffsets['gaps']>;

/** How far one shard is behind. It goes by this node's clock, because producers may give records any timestamp. */
export class Lag {
  readonly #clock: Clock;
  /** The high watermarks that the copy has not reached, each with the time when it was first seen. */
  #samples: { readonly end: number; readonly at: number }[] = [];
  #answeredAt: number;
  #end: number | undefined;
  #sourceEnd: number | undefined;
  #gaps: Gaps = [];
  /** The records below this offset arrived while the source was not watched, so only their timestamps date them. */
  #backlogEnd = 0;
  #timestamp = -1;
  /** When the source's end has moved, the latest first. */
  #writtenAt: readonly number[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#answeredAt = clock.monotonic();
  }

  get isCaughtUp(): boolean {
    return this.#samples.length === 0;
  }

  get writeAgesMs(): number[] {
    return this.#writtenAt.map((at) => Math.round(this.#clock.monotonic() - at));
  }

  sawSourceEnd(end: number, gaps: Gaps = []): void {
    const now = this.#clock.monotonic();
    const at = now - this.#answeredAt > SILENT_AFTER_MS ? this.#answeredAt : now;
    if (this.#sourceEnd === undefined) this.#backlogEnd = end;
    else if (
      end > this.#sourceEnd &&
      now - (this.#writtenAt[0] ?? Number.NEGATIVE_INFINITY) >= RECENT_WRITES.minPauseMs
    )
      this.#writtenAt = [now, ...this.#writtenAt].slice(0, RECENT_WRITES.count);
    this.#answeredAt = now;
    this.#sourceEnd = end;
    this.#gaps = gaps;
    if (end > (this.#samples.at(-1)?.end ?? this.#end ?? 0)) this.#samples.push({ end, at });
    if (this.#samples.length >= MAX_SAMPLES) this.#mergeClosest();
  }

  copied(end: number, timestamp = -1): void {
    this.#end = Math.max(end, this.#end ?? 0);
    if (timestamp > 0) this.#timestamp = timestamp;
    this.#samples = this.#samples.filter((sample) => sample.end > end);
  }

  report(): Omit<MirroredShardStatus, 'shard' | 'node'> {
    const [end, sourceEnd, now] = [this.#end, this.#sourceEnd, this.#clock.monotonic()];
    const since = this.#samples[0]?.at ?? (now - this.#answeredAt > SILENT_AFTER_MS ? this.#answeredAt : now);
    const isInBacklog = (end ?? 0) < this.#backlogEnd;
    const lagMs = Math.max(now - since, isInBacklog ? this.#clock.wall() - this.#timestamp : 0);
    const lagRecords =
      end === undefined || sourceEnd === undefined ? undefined : offsetsBetween(end, sourceEnd, this.#gaps);
    // the source may have been ahead long before this node began to watch it
    const isKnown = sourceEnd !== undefined && (!isInBacklog || this.#timestamp > 0);
    return { end, sourceEnd, lagRecords, lagSeconds: isKnown ? Math.round(lagMs) / 1000 : undefined };
  }

  /** Joins the two samples that span the least time. The earlier time stays, so the lag is never understated. */
  #mergeClosest(): void {
    const spans = this.#samples.map(({ at }, i) => (this.#samples[i + 2]?.at ?? Number.POSITIVE_INFINITY) - at);
    const index = spans.indexOf(Math.min(...spans));
    const [first, second] = this.#samples.slice(index);
    if (first && second) this.#samples.splice(index, 2, { end: second.end, at: first.at });
  }
}

export function offsetsBetween(from: number, to: number, gaps: Gaps): number {
  return lagFrom(from, { logStart: 0, committed: to, lastStable: to, epoch: -1, gaps });
}

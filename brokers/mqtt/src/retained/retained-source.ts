import { offsetAfterTrim } from '@robustmq/broker-common/internal/log';
import type { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { ShardOutage } from '@robustmq/broker-common/internal/runtime';
import { type Clock, isStorageError, type Logger, type Shard } from '@robustmq/core';
import { type Pace, sleep } from '@robustmq/core/internal/runtime';
import { type FoundMessage, retainedIn } from './retained-in.ts';
import type { SourceId } from './retained-records.ts';

/** Size of one read from a source. */
const READ_BYTES = 262_144;
/** Topic annotation: since when its retained messages are copied, in ms since 1970. */
export const RETAINED_SINCE = 'mqtt.retained.since';
/** Allowance for clock skew: a message's timestamp comes from the node that received it. */
const MAX_CLOCK_SKEW_MS = 86_400_000;
const RETRY_MS = 200;

export interface SourceRead {
  readonly messages: readonly FoundMessage[];
  readonly next: number;
  /** The read did not reach the end of the shard. */
  readonly hasMore?: boolean;
}

export interface RetainedSourceOptions {
  readonly mapping: TopicMapping;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How far a source has been copied, according to the part of `__retained` that has been read. */
  reached(source: SourceId): number | undefined;
}

/** A user shard from which messages with the retain flag are copied. */
export class RetainedSource {
  readonly id: SourceId;
  readonly shard: Shard;
  /** Everything below this offset has been copied. -1 if not known yet. */
  position = -1;
  /** The position stored in the log. */
  checkpoint = -1;
  /** The source is unreadable. */
  isFailing = false;
  readonly outage: ShardOutage;
  readonly #options: RetainedSourceOptions;
  readonly #pace: Pace;
  readonly #signal: AbortSignal;

  constructor(shard: Shard, options: RetainedSourceOptions, pace: Pace, signal: AbortSignal) {
    this.id = { topicId: shard.topic.id, shard: shard.index };
    this.shard = shard;
    this.outage = new ShardOutage(options.clock);
    this.#options = options;
    this.#pace = pace;
    this.#signal = signal;
  }

  /** Returns `undefined` if there is nothing new or the source is unreadable. */
  async read(): Promise<SourceRead | undefined> {
    const { shard } = this;
    try {
      const found = await this.#readNext();
      this.isFailing = false;
      this.outage.note(undefined);
      return found;
    } catch (err) {
      this.#signal.throwIfAborted();
      const next = offsetAfterTrim(err);
      if (next !== undefined) return { messages: [], next };
      if (!this.isFailing && !isStorageError(err, 'TOPIC_UNKNOWN'))
        this.#options.logger.warn(
          { topic: shard.topic.name, shard: shard.index, err },
          'cannot read the shard; its retained messages are stale until it is readable again',
        );
      this.isFailing = true;
      this.outage.note(err);
      return undefined;
    }
  }

  /** The last stable offset, or 0 if it is unknown. */
  async end(): Promise<number> {
    for (;;)
      try {
        const { lastStable } = await this.shard.offsets();
        if (this.outage.isShort) this.isFailing = false; // the shard is available again
        return lastStable;
      } catch (error) {
        // the copy loop will get the same error and report it
        this.outage.note(error);
        if (!this.outage.isShort || this.#signal.aborted) return 0;
        await sleep(this.#options, RETRY_MS);
      }
  }

  async #readNext(): Promise<SourceRead | undefined> {
    const { shard } = this;
    const { committed, lastStable } = await shard.offsets();
    if (this.position < 0)
      this.position = this.checkpoint = this.#options.reached(this.id) ?? (await firstOffset(shard)) ?? lastStable;
    const { position } = this;
    if (lastStable <= position && shard.unavailable !== undefined) throw shard.unavailable;
    // the engine lost its last records, so these offsets will be reused
    if (committed < position) return { messages: [], next: committed };
    if (lastStable <= position) return undefined;
    const read = await shard.read(position, { maxBytes: READ_BYTES, isolation: 'stable', signal: this.#signal });
    const messages = await retainedIn(read, position, shard, { ...this.#options, pace: this.#pace });
    return { messages, next: read.next, hasMore: read.next < lastStable };
  }
}

/**
 * The earliest offset that may have been published since the topic was enrolled, or `undefined` if there is none yet.
 */
async function firstOffset(shard: Shard): Promise<number | undefined> {
  const since = Number(shard.topic.annotations?.[RETAINED_SINCE] ?? 0);
  return (await shard.offsetForTimestamp(Math.max(0, since - MAX_CLOCK_SKEW_MS)))?.offset;
}

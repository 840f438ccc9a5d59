/** Deletes what a mirror's source has deleted. Like the built-in retention, that waits for durable readers. */

import { Semaphore } from '../runtime/async/semaphore.ts';
import { deletionTime } from '../runtime/deletion-clock.ts';
import { getTopicHold } from '../settings/hold.ts';
import type { LogParts } from '../shard/log-parts.ts';
import type { LogView } from '../shard/log-view.ts';
import { pinnedFrom } from '../shard/pins.ts';
import { type Claim, UNKNOWN_READERS } from '../shard/readers/claims.ts';
import type { Readers } from '../shard/readers/readers.ts';
import { pinsOn, rowsPastRetention } from '../shard/upkeep/pinned.ts';
import { trimTo } from '../shard/upkeep/retention.ts';
import type { Topic } from '../topic.ts';
import { followsLogStart } from '../topics/mirrored/settings.ts';
import type { Copier } from './copier.ts';
import { headAfter, type MissingOffsets, missingFrom, type SourceStart } from './source-start.ts';

/** Moves a mirrored shard's log start on its owner. The changes take turns, so that a trim never overtakes an undo. */
export class LogStart {
  readonly #log: LogView;
  readonly #turns = new Semaphore(1);
  /** The source's log start in its latest answer. */
  #told = Number.POSITIVE_INFINITY;

  constructor({ log }: LogParts) {
    this.#log = log;
  }

  /** See `Mirrors.keepAsSource`. */
  keep(source: SourceStart, copier: Copier): Promise<MissingOffsets | undefined> {
    const log = this.#log;
    return this.#turns.run(async () => {
      this.#told = source.logStart;
      if ((log.deletedAtSource?.end ?? 0) > source.logStart) log.deletedAtSource = undefined;
      if (headAfter(log, source) !== undefined) {
        await log.own();
        await log.change(() => {
          const head = headAfter(log, source);
          return head && { head };
        });
      }
      // the source's queue has not finished the records that have come back
      if ((log.store.head.mirror?.sourceStart ?? 0) > source.logStart) await copier.storeSourceStart(source.logStart);
      return missingFrom(log, source.logStart);
    });
  }

  /** See `Mirrors.followLogStart`. */
  async follow(sourceStart: number, copier: Copier): Promise<void> {
    const log = this.#log;
    const start = (): number => Math.min(sourceStart, this.#told);
    const isDue = (): boolean => log.topic.mirror?.state === 'following' && log.logStart < start();
    if (isDue()) await this.#trim(start());
    await this.#turns.run(async () => {
      if (isDue() && getTopicHold(log.topic) !== undefined) await copier.storeSourceStart(start());
    });
  }

  /** Trims up to the slowest reader. Retention takes care of the segments from there on (`upkeep/owed.ts`). */
  async #trim(sourceStart: number): Promise<void> {
    const log = this.#log;
    const { topic, index, environment } = log;
    const end = deletableEnd(log, sourceStart);
    if (end <= log.logStart) return;
    if (log.deletedAtSource !== undefined && (log.owed?.kept.size ?? 0) > 0) {
      // retention is already asking these readers
      log.deletedAtSource = { topic, end };
      return;
    }
    const slowest = await slowestReader(environment.durableReaders, topic, index, end);
    await this.#turns.run(async () => {
      if (log.topic !== topic || this.#told < end) return;
      log.deletedAtSource = slowest && { topic, end };
      await trimTo(log, Math.min(slowest?.from ?? end, deletableEnd(log, end)));
    });
  }
}

/** The reader with the lowest claim below `before`. Readers that cannot answer may be owed anything. */
export async function slowestReader(
  readers: Readers,
  topic: Topic,
  shard: number,
  before: number,
): Promise<Pick<Claim, 'reader' | 'from'> | undefined> {
  const claims = await readers
    .claims({ topic, shard, before, purpose: 'built-in' })
    .catch(() => [{ reader: UNKNOWN_READERS, from: 0 }]);
  return claims.toSorted((a, b) => a.from - b.from)[0];
}

function deletableEnd(log: LogView, sourceStart: number): number {
  const { topic, environment } = log;
  const expiredEnd = followsLogStart(topic)
    ? sourceStart
    : (rowsPastRetention(log, topic.settings.retention, deletionTime(environment.clock)).at(-1)?.end ?? 0);
  // the source's queue has finished what the source has deleted
  return Math.min(sourceStart, expiredEnd, pinnedFrom(pinsOn(log, 'expire', getTopicHold(topic)?.id)));
}

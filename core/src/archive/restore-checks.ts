/** Runs one forecast of a restore at a time, and keeps the last result for metrics and warnings. */
import type { StorageProblem } from '../engine/status.ts';
import type { ArchiveReader } from '../engine.ts';
import type { StoreEvent } from '../guard/lease/store-lease.ts';
import { sleep } from '../runtime/async/sleep.ts';
import { settlesWithin } from '../runtime/async/timeout.ts';
import { errorMessage } from '../runtime/error-message.ts';
import { isStorageError } from '../runtime/errors.ts';
import { listOfTopics } from '../topics/policy-risks.ts';
import type { MissingRange } from './missing-ranges.ts';
import { type ForecastOptions, forecastRestore, type TopicForecast, UNREADABLE_APPENDS } from './restore-forecast.ts';

export interface RestoreCheck {
  /** The wall time at which the last successful check began. */
  readonly checkedAt?: number;
  readonly topics: readonly TopicForecast[];
  /** Why there is no newer result. */
  readonly error?: { readonly message: string };
}

/** Opens a store, and closes it when the signal aborts. */
type Open = (instance: string, signal: AbortSignal) => Promise<ArchiveReader>;

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const WAIT_MS = 10_000;
const TIMEOUT_MS = 600_000;
/** How long the result of a check that outlasted its caller answers the next one. */
const REUSE_MS = 300_000;
/** A check reads each write-ahead object twice. Beyond this many, each delays the next requested check. */
const FREE_OBJECTS = 200;
const REST_MS_PER_OBJECT = 1000;
const RETRY_MS = 1000;
const MAX_ATTEMPTS = 4;

export class RestoreChecks {
  readonly #options: ForecastOptions;
  #last: RestoreCheck = { topics: [] };
  #running: Promise<void> | undefined;
  #reusedUntil = Number.NEGATIVE_INFINITY;
  /** The last caller did not get its result. */
  #isAwaited = false;
  #restUntil = Number.NEGATIVE_INFINITY;
  #roundAt = Number.NEGATIVE_INFINITY;
  /** Consecutive background checks that failed or found a loss. */
  #badRounds = 0;

  constructor(options: ForecastOptions) {
    this.#options = options;
  }

  /** Starts or joins a check, which continues if it takes too long for the caller. */
  async request(open: Open): Promise<RestoreCheck> {
    const { clock } = this.#options;
    const isReady = this.#isAwaited && this.#running === undefined && clock.monotonic() < this.#reusedUntil;
    const restS = Math.ceil((this.#restUntil - clock.monotonic()) / 1000);
    if (!isReady && this.#running === undefined && restS > 0)
      return { ...this.#last, error: { message: `a check takes many requests; ask again in ${restS} s` } };
    this.#isAwaited = !isReady && !(await settlesWithin(clock, WAIT_MS, this.#run(open)));
    if (!this.#isAwaited) return this.#last;
    return { ...this.#last, error: { message: 'the check of the stores is still running; ask again later' } };
  }

  /** Call it at least hourly. It checks once a day, and sooner after a loss or a failure. */
  async round(open: Open): Promise<void> {
    const now = this.#options.clock.monotonic();
    if (now - this.#roundAt < Math.min(DAY_MS, this.#isBad ? HOUR_MS * 2 ** (this.#badRounds - 1) : DAY_MS)) return;
    this.#roundAt = now;
    await this.#run(open);
    if (this.#isBad) this.#badRounds++;
  }

  /** Makes the next round check again if the event outdates the last result. @returns whether it does */
  repeatAfter(event: StoreEvent | 'repaired'): boolean {
    if (event === 'recovered' && this.#last.error === undefined) return false;
    this.#roundAt = Number.NEGATIVE_INFINITY;
    return true;
  }

  /** Call instead of {@link round} while another node runs the checks. */
  standBy(): void {
    this.#last = { topics: [] };
    this.#reusedUntil = Number.NEGATIVE_INFINITY;
    this.#roundAt = Number.NEGATIVE_INFINITY;
  }

  /** The wall time of the last check, unless it failed or found a loss. */
  get passedAt(): number | undefined {
    return this.#isBad ? undefined : this.#last.checkedAt;
  }

  /** By topic name: the age of the oldest record that its store has lost. */
  lostAgesMs(): Map<string, number> {
    const { clock, table } = this.#options;
    const ages = new Map<string, number>();
    for (const { id, topic, missing } of this.#last.topics)
      for (const { lostSince } of missing)
        if (lostSince !== undefined && table.byId(id))
          ages.set(topic, Math.max(ages.get(topic) ?? 0, Math.floor(clock.wall() - lostSince)));
    return ages;
  }

  warnings(): StorageProblem[] {
    const names = [...this.lostAgesMs().keys()];
    if (names.length > 0) {
      const detail = `a restore would miss records of ${listOfTopics(names)} that their store has lost. Run archive status`;
      return [{ code: 'SEGMENT_LOST', where: 'archive', detail }];
    }
    if (this.#doubt === undefined || this.#badRounds === 0) return [];
    const detail = `could not tell what a restore would miss: ${this.#doubt}`;
    return [{ code: 'ARCHIVE_OVERDUE', where: 'archive', detail }];
  }

  get #doubt(): string | undefined {
    return (
      this.#last.error?.message ?? this.#last.topics.find(({ unknown }) => unknown === UNREADABLE_APPENDS)?.unknown
    );
  }

  get #isBad(): boolean {
    return this.#doubt !== undefined || this.lostAgesMs().size > 0;
  }

  #run(open: Open): Promise<void> {
    this.#running ??= this.#check(open).finally(() => {
      this.#running = undefined;
    });
    return this.#running;
  }

  async #check(open: Open): Promise<void> {
    const { clock } = this.#options;
    const checkedAt = Math.floor(clock.wall());
    this.#reusedUntil = Number.NEGATIVE_INFINITY;
    const stop = new AbortController();
    try {
      const topics = this.#confirmed(open, stop.signal);
      if (!(await settlesWithin(clock, TIMEOUT_MS, topics))) throw new Error('the check of the stores timed out');
      this.#last = { checkedAt, topics: await topics };
      this.#reusedUntil = clock.monotonic() + REUSE_MS;
      if (!this.#isBad) this.#badRounds = 0;
    } catch (error) {
      this.#last = { ...this.#last, error: { message: errorMessage(error) } };
    } finally {
      stop.abort();
    }
  }

  /** The cluster replaces objects while they are read, so a range counts only if two forecasts lack it. */
  async #confirmed(open: Open, signal: AbortSignal): Promise<TopicForecast[]> {
    const keyOf = ({ topic, shard, base, lostFrom }: MissingRange) => [topic, shard, base, lostFrom?.object].join();
    let seen: Set<string> | undefined;
    for (let attempt = 1; ; attempt++) {
      try {
        const topics = await this.#forecast(open, signal);
        const keys = topics.flatMap(({ missing }) => missing.map(keyOf));
        if (seen !== undefined || keys.length === 0)
          return topics.map((one) => ({ ...one, missing: one.missing.filter((range) => seen?.has(keyOf(range))) }));
        seen = new Set(keys);
      } catch (error) {
        if (attempt >= MAX_ATTEMPTS || !isStorageError(error, 'SEGMENT_LOST')) throw error;
      }
      await sleep({ clock: this.#options.clock, signal }, RETRY_MS);
    }
  }

  async #forecast(open: Open, stopped: AbortSignal): Promise<TopicForecast[]> {
    const done = new AbortController();
    const signal = AbortSignal.any([stopped, done.signal]);
    const readers: ArchiveReader[] = [];
    try {
      const topics = await forecastRestore(this.#options, async (instance) => {
        const reader = await open(instance, signal);
        readers.push(reader);
        return reader;
      });
      const restMs = ((await countAppendedObjects(readers)) - FREE_OBJECTS) * REST_MS_PER_OBJECT;
      this.#restUntil = this.#options.clock.monotonic() + Math.min(HOUR_MS, restMs);
      return topics;
    } finally {
      done.abort();
    }
  }
}

async function countAppendedObjects(readers: readonly ArchiveReader[]): Promise<number> {
  const objects = new Set<string>();
  for (const reader of readers)
    for (const segment of (await reader.appendedSegments?.()) ?? [])
      for (const range of segment.ranges)
        for (const name of reader.objectsOf?.(segment.placeOf(range)) ?? []) objects.add(name);
  return objects.size;
}

import { Condition } from '../runtime/async/condition.ts';
import { settlesWithin } from '../runtime/async/timeout.ts';
import type { Clock } from '../runtime/world.ts';
import { FollowedRows, type FollowedRowsOptions } from './followed-rows.ts';

export interface HeadRowOptions {
  /**
   * The head row's key, without the prefix. It must sort first, so that a listing includes everything older than the
   * head it saw.
   */
  readonly key: string;
  readonly clock: Clock;
  /** How long to wait for the watch to deliver a revision. */
  readonly timeoutMs: number;
  /** Reads the head row from Meta. */
  read(): Promise<{ readonly revision: number } | undefined>;
}

/**
 * Tracks how far a {@link FollowedRows} has caught up. Every commit under its prefix also rewrites one designated row,
 * the head, so the head's revision identifies the latest commit to any of the rows.
 */
export class HeadRow {
  readonly #options: HeadRowOptions;
  readonly #changed = new Condition();
  #revision = 0;
  #isClosed = false;
  /** The catch-up in flight, and the next one, which is shared by the callers that arrive meanwhile. */
  #catchingUp: Promise<unknown> = Promise.resolve();
  #nextCatchUp: Promise<boolean> | undefined;

  constructor(options: HeadRowOptions) {
    this.#options = options;
  }

  /** The revision of the latest commit that is fully in memory, along with all earlier ones. */
  get revision(): number {
    return this.#revision;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Opens the rows that this head belongs to. */
  follow<Row>(options: Omit<FollowedRowsOptions<Row>, 'changed'>): Promise<FollowedRows<Row>> {
    let seen = 0;
    return FollowedRows.open({
      ...options,
      took: (key, known) => {
        options.took?.(key, known);
        if (key === this.#options.key) seen = known?.revision ?? 0;
      },
      changed: () => this.applied(seen),
    });
  }

  /** Reports that all rows of the commit at `revision` are in memory. */
  applied(revision: number): void {
    this.#revision = revision;
    this.#changed.notifyAll();
  }

  /** Waits until the commit at `revision` is in memory. Returns false after the timeout or {@link close}. */
  async reach(revision: number): Promise<boolean> {
    const { clock, timeoutMs } = this.#options;
    const isDone = (): boolean => this.#revision >= revision || this.#isClosed;
    if (!isDone()) await settlesWithin(clock, timeoutMs, this.#changed.until(isDone));
    return this.#revision >= revision;
  }

  /**
   * Like {@link reach}, for everything that any node committed before the call. Concurrent callers share one read.
   * @throws the error of the read
   */
  catchUp(): Promise<boolean> {
    // a read already in flight may have been sent too early for this caller
    this.#nextCatchUp ??= this.#catchingUp.then(() => {
      this.#nextCatchUp = undefined;
      const catchingUp = this.#options.read().then((head) => this.reach(head?.revision ?? 0));
      this.#catchingUp = catchingUp.catch(() => {});
      return catchingUp;
    });
    return this.#nextCatchUp;
  }

  close(): void {
    this.#isClosed = true;
    this.#changed.notifyAll();
  }
}

import type { EngineContext } from '@robustmq/core';
import type { FormatBarrierContext } from '@robustmq/core/internal';
import { BASE_FORMAT, DIRECT_FORMAT, setFormat } from './instance-file.ts';

type FormatContext = Pick<EngineContext<unknown>, 'fs' | 'clock' | 'logger' | 'allNodesSupport'> & FormatBarrierContext;

/** Minimum time between attempts to raise the format. */
const RETRY_MS = 10_000;

/**
 * Keeps the directory's format raised while the WAL may contain `direct` entries. An older release would skip those
 * entries and lose their records, so it must refuse the directory. Segment files are the same in both formats. The
 * format is also raised while the node's `FormatBarrier` is.
 */
export class DirectFormat {
  readonly #ctx: FormatContext;
  readonly #dir: string;
  readonly #incarnation: string;
  #isRaised = false;
  /** The WAL position after the last `direct` entry. Undefined while `INSTANCE` certainly has the base format. */
  #neededUntil: number | undefined;
  #nextAttemptAt = Number.NEGATIVE_INFINITY;
  #writing: Promise<void> | undefined;
  #closed = false;
  readonly #stopListening: (() => void) | undefined;

  /** @param neededUntil the end of the WAL, if the directory was found with the raised format */
  constructor(ctx: FormatContext, dir: string, incarnation: string, neededUntil: number | undefined) {
    this.#ctx = ctx;
    this.#dir = dir;
    this.#incarnation = incarnation;
    this.#neededUntil = neededUntil;
    this.#stopListening = ctx.formatBarrier?.onRaise(() => this.followBarrier());
  }

  /** Raises the format if the barrier is raised. A failure is logged, and `close` tries again. */
  async followBarrier(): Promise<void> {
    if (this.#isRaised || this.#ctx.formatBarrier?.isRaised !== true) return;
    await this.#write().catch((error: unknown) =>
      this.#ctx.logger.warn({ error, dir: this.#dir }, 'the directory could not be closed to older releases yet'),
    );
  }

  /**
   * Whether `direct` entries may be written. If not, raises the format in the background. It does so even if it
   * was found raised, because the previous process may have been killed before syncing it.
   */
  request(): boolean {
    if (this.#isRaised) return true;
    const { clock, logger } = this.#ctx;
    if (clock.monotonic() < this.#nextAttemptAt) return false;
    this.#nextAttemptAt = Number.POSITIVE_INFINITY;
    void this.#raise()
      .catch((error: unknown) => logger.warn({ error, dir: this.#dir }, 'direct writes could not be enabled yet'))
      .finally(() => {
        this.#nextAttemptAt = clock.monotonic() + RETRY_MS;
      });
    return false;
  }

  /** Records that a `direct` entry ends at this WAL position. */
  usedUntil(position: number): void {
    this.#neededUntil = position;
  }

  /** Restores the base format if replay starts at `checkpointed`, after all `direct` entries. */
  async close(checkpointed: number): Promise<void> {
    this.#closed = true;
    this.#stopListening?.();
    await this.#writing?.catch(() => {});
    if (this.#ctx.formatBarrier?.isRaised === true) return await this.followBarrier();
    if (this.#neededUntil === undefined || checkpointed < this.#neededUntil) return;
    await setFormat(this.#ctx.fs, this.#dir, this.#incarnation, BASE_FORMAT).catch((error: unknown) =>
      this.#ctx.logger.warn({ error, dir: this.#dir }, 'the format could not be lowered for older releases'),
    );
  }

  async #raise(): Promise<void> {
    if ((await this.#ctx.allNodesSupport?.('direct-writes')) === false || this.#closed) return;
    await this.#write();
  }

  #write(): Promise<void> {
    this.#neededUntil ??= 0;
    this.#writing ??= setFormat(this.#ctx.fs, this.#dir, this.#incarnation, DIRECT_FORMAT).then(
      () => {
        this.#isRaised = true;
      },
      (error: unknown) => {
        this.#writing = undefined;
        throw error;
      },
    );
    return this.#writing;
  }
}

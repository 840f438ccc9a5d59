import { isStillKept, type Keep, readKeep } from '../chain/backed-up.ts';
import { FIRST_FORMAT } from '../membership/format.ts';
import { deletionTime } from '../runtime/deletion-clock.ts';
import type { StorageOptions } from './options.ts';

const REFRESH_MS = 5000;

/** Says whether a removal can be undone. That lasts for as long as a scheduled backup from before it is kept. */
export class KeepTime {
  readonly #options: Pick<StorageOptions, 'meta' | 'clock' | 'format'>;
  #keep: Keep | undefined;
  #isKnown = false;
  /** In monotonic ms. */
  #refreshAt = 0;

  constructor(options: Pick<StorageOptions, 'meta' | 'clock' | 'format'>) {
    this.#options = options;
  }

  /** As of the last refresh. */
  get ms(): number {
    return this.#keep?.keepMs ?? 0;
  }

  /** Reads Meta. @returns how long a removal that happens now is kept; 0 if it is not */
  async refresh(): Promise<number> {
    const { meta, clock, format } = this.#options;
    // nodes of the first format would serve a deleted topic, and erase what is below a log start
    this.#keep = format?.() === FIRST_FORMAT ? undefined : await readKeep(meta);
    this.#isKnown = true;
    return this.keeps(clock.wall()) ? this.ms : 0;
  }

  /** Like {@link keeps}, for upkeep. It waits for Meta only before it answers false. */
  async stillKeeps(at: number): Promise<boolean> {
    const now = this.#options.clock.monotonic();
    if (!this.keeps(at)) await this.refresh();
    else if (now >= this.#refreshAt) {
      this.#refreshAt = now + REFRESH_MS;
      this.refresh().catch(() => {}); // a later call tries again
    }
    return this.keeps(at);
  }

  /** For a removal at this wall time, as of the last refresh. */
  keeps(at: number): boolean {
    return !this.#isKnown || isStillKept(this.#keep, at, deletionTime(this.#options.clock));
  }
}

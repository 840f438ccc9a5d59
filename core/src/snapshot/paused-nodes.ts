import { sleep } from '../runtime/async/sleep.ts';
import { isStorageError, RobustError } from '../runtime/errors.ts';
import type { Clock, Random } from '../runtime/world.ts';
import { PAUSE_LEASE_MS } from '../storage/snapshot-pause.ts';
import { type AskNodes, snapshotDisturbedError } from './cut.ts';

/**
 * Much shorter than the lease, so that a node that has just started learns of the pause before its first round of
 * upkeep.
 */
const RENEW_MS = 1000;

/** Keeps all nodes paused for one snapshot. */
export class PausedNodes {
  readonly holder: string;
  readonly #ask: AskNodes;
  readonly #clock: Clock;
  readonly #finished = new AbortController();
  #compaction = true;
  #renewing: Promise<void> | undefined;

  constructor({ ask, clock, random }: { readonly ask: AskNodes; readonly clock: Clock; readonly random: Random }) {
    this.holder = random.uuid();
    this.#ask = ask;
    this.#clock = clock;
  }

  /** @throws SNAPSHOT_BUSY, SNAPSHOT_DISTURBED */
  readonly ask: AskNodes = async (request) => {
    const answers = await this.#ask(request).catch((error: unknown) => {
      throw isStorageError(error, 'NODE_DOWN', 'TIMEOUT') ? snapshotDisturbedError(error.message) : error;
    });
    if (!answers.some(({ isBusy }) => isBusy)) return answers;
    throw new RobustError('SNAPSHOT_BUSY', 'another snapshot is being taken', {
      hint: `Try again when it has finished. If its node was killed, wait ${PAUSE_LEASE_MS / 1000} s`,
    });
  };

  /** @throws as {@link ask} */
  async pause({ compaction }: { readonly compaction: boolean }): Promise<void> {
    this.#compaction = compaction;
    await this.ask({ type: 'pause', holder: this.holder, compaction });
    this.#renewing ??= this.#renew();
  }

  /** Never rejects: a node that misses the request resumes when its lease expires. */
  async resume(): Promise<void> {
    this.#finished.abort();
    await this.#renewing;
    await this.#ask({ type: 'resume', holder: this.holder }).catch(() => {});
  }

  async #renew(): Promise<void> {
    const { signal } = this.#finished;
    const wait = (): Promise<void> => sleep({ clock: this.#clock, signal }, RENEW_MS);
    for (await wait(); !signal.aborted; await wait())
      await this.#ask({ type: 'pause', holder: this.holder, compaction: this.#compaction }).catch(() => {});
  }
}

import { describeError, type EngineContext, type Timer } from '@robustmq/core/engine';
import type { Proof } from './proof.ts';
import type { Settings } from './settings.ts';

const PROOF_WITHIN_MS = 1000;

/** Writes the commit count to the proof file when commits pause, or after `PROOF_WITHIN_MS` at the latest. */
export class Witness {
  commits: number;
  readonly #ctx: EngineContext<Settings>;
  readonly #proof: Proof;
  #timer: Timer | undefined;
  #writtenAt = Number.NEGATIVE_INFINITY;
  #writing: Promise<void> = Promise.resolve();

  constructor(ctx: EngineContext<Settings>, proof: Proof) {
    this.#ctx = ctx;
    this.#proof = proof;
    this.commits = proof.commits;
  }

  record(commits: number): void {
    const { clock, config } = this.#ctx;
    this.commits = commits;
    this.#timer ??= clock.timer(config.proofIdleMs, () => {
      this.#timer = undefined;
      if (commits === this.commits || clock.monotonic() - this.#writtenAt >= PROOF_WITHIN_MS) this.#write();
      else this.record(this.commits);
    });
  }

  async close(): Promise<void> {
    this.#timer?.cancel();
    this.#write();
    await this.#writing;
    await this.#proof.close();
  }

  #write(): void {
    this.#writtenAt = this.#ctx.clock.monotonic();
    this.#writing = this.#writing
      .then(() => this.#proof.write(this.commits))
      .catch((error) => {
        // the proof is only a precaution: all acknowledged data is already synced
        this.#ctx.logger.warn({ error: describeError(error) }, 'the number of commits could not be written');
      });
  }
}

/** A direction is stalled after this many checks, one each second, that found work and no progress. */
const STALLED_AFTER = 30;
/** Refusals that are further apart than this many checks are unrelated. */
const REFUSAL_MEMORY = 300;

/** Detects that one direction of a bridge passes nothing on, because its messages wait or are all refused. */
export class Progress {
  #forwarded = 0;
  #refused = 0;
  #checks = 0;
  #waited = 0;
  /** The checks that found the first and the latest refusal since a message was passed on. */
  #refusals: { readonly first: number; readonly last: number } | undefined;

  get isStalled(): boolean {
    const { first = 0, last = 0 } = this.#refusals ?? {};
    return Math.max(this.#waited, last - first) >= STALLED_AFTER;
  }

  /** `forwarded` and `refused` are counters of messages. `isWaiting`: a message waits to be passed on. */
  check(forwarded: number, refused: number, isWaiting: boolean): void {
    const now = ++this.#checks;
    const hasProgressed = forwarded > this.#forwarded;
    this.#waited = isWaiting && !hasProgressed ? this.#waited + 1 : 0;
    if (refused > this.#refused) this.#refusals = { first: this.#refusals?.first ?? now, last: now };
    if (hasProgressed || now - (this.#refusals?.last ?? now) > REFUSAL_MEMORY) this.#refusals = undefined;
    this.#forwarded = forwarded;
    this.#refused = refused;
  }
}

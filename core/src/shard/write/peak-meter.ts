import { PEAK_WINDOW_MS } from '../../chain/peak.ts';

/** Measures a shard's peak. Each minute begins with the first append after the previous one. */
export class PeakMeter {
  #earlier: number | undefined;
  #current = 0;
  #endsAt = Number.NEGATIVE_INFINITY;

  /** Undefined for a shard that has no recorded peak, until a minute has been measured. */
  get peak(): number | undefined {
    return this.#earlier === undefined ? undefined : Math.max(this.#earlier, this.#current);
  }

  raise(peak: number | undefined): void {
    if (peak !== undefined) this.#earlier = Math.max(this.#earlier ?? 0, peak);
  }

  /** @returns whether a minute has ended before these offsets */
  add(offsets: number, now: number): boolean {
    const hasEnded = now >= this.#endsAt && this.#current > 0;
    if (hasEnded) this.raise(this.#current);
    if (now >= this.#endsAt) {
      this.#current = 0;
      this.#endsAt = now + PEAK_WINDOW_MS;
    }
    this.#current += offsets;
    return hasEnded;
  }
}

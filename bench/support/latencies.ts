import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';

/** A latency histogram for any number of samples, with three significant digits. */
export class Latencies {
  readonly #microseconds: RecordableHistogram = createHistogram({ lowest: 1, highest: 600_000_000, figures: 3 });

  get count(): number {
    return this.#microseconds.count;
  }

  add(ms: number): void {
    this.#microseconds.record(Math.max(1, Math.round(ms * 1000)));
  }

  addAll(others: Latencies): void {
    if (others.count > 0) this.#microseconds.add(others.#microseconds);
  }

  /** In ms. */
  percentile(percent: number): number {
    return this.#microseconds.percentile(percent) / 1000;
  }
}

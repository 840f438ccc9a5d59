const SAMPLE_MS = 20;

/** The longest outage of each kind, in ms. */
export interface Outages {
  writes: number;
  deliveries: number;
}

/** The messages of one writer, on their way to an acknowledgement or to the subscriber. */
export interface Flow {
  readonly kind: keyof Outages;
  sent(): number;
  done(): number;
}

/**
 * An outage is a time in which a flow has messages outstanding and completes none. A writer that has nothing
 * outstanding is not waiting.
 */
export class OutageMeter {
  #flows: { readonly flow: Flow; done: number; waitingSince: number }[] = [];
  #longest = noOutages();
  #isSuspended = false;
  readonly #timer = setInterval(() => this.#sample(), SAMPLE_MS).unref();

  /** Replaces the flows that are measured. */
  watch(flows: readonly Flow[]): void {
    this.#flows = flows.map((flow) => ({ flow, done: flow.done(), waitingSince: performance.now() }));
  }

  /** The longest outages since the last call, including those that have not ended. */
  take(): Outages {
    this.#sample();
    const longest = this.#longest;
    this.#longest = noOutages();
    return longest;
  }

  async whileSuspended(meanwhile: () => Promise<void>): Promise<void> {
    this.#isSuspended = true;
    await meanwhile();
    this.#isSuspended = false;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #sample(): void {
    const now = performance.now();
    for (const state of this.#flows) {
      const { flow } = state;
      const done = flow.done();
      if (this.#isSuspended) state.waitingSince = now;
      this.#longest[flow.kind] = Math.max(this.#longest[flow.kind], now - state.waitingSince);
      if (done > state.done || done >= flow.sent()) state.waitingSince = now;
      state.done = done;
    }
  }
}

function noOutages(): Outages {
  return { writes: 0, deliveries: 0 };
}

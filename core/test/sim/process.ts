/**
 * A simulated node process. All its I/O passes through a gate, which a pause closes temporarily and a kill closes
 * permanently.
 */
export class Process {
  #state = 'running';
  /** Extra latency of this process's calls to Meta. */
  metaMs = 0;
  /** Whether the process can reach a Meta that has a majority. */
  hasMeta = () => true;
  /** The kinds of calls to Meta that fail even so: `get`, `list`, `commit`, `watch`. */
  failingMetaCalls = [];
  #waiting = [];

  get isRunning() {
    return this.#state === 'running';
  }

  get isDead() {
    return this.#state === 'dead';
  }

  pause() {
    if (this.#state === 'running') this.#state = 'paused';
  }

  resume() {
    if (this.#state !== 'paused') return;
    this.#state = 'running';
    for (const go of this.#waiting.splice(0)) go();
  }

  kill() {
    this.#state = 'dead';
    this.#waiting = [];
  }

  /** Resolves when the process may continue. Never resolves if the process is dead. */
  pass() {
    if (this.#state === 'running') return undefined;
    return new Promise((resolve) => {
      if (this.#state === 'paused') this.#waiting.push(resolve);
    });
  }

  /** The process's clock. Timers never fire in a dead process, and fire late in a paused one. */
  clock(clock, skewMs) {
    return {
      monotonic: () => clock.monotonic(),
      wall: () => clock.wall() + skewMs,
      timer: (delayMs, run) =>
        clock.timer(delayMs, () => {
          if (this.#state === 'running') run();
          else if (this.#state === 'paused') this.#waiting.push(run);
        }),
    };
  }
}

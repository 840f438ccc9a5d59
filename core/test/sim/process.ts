/**
 * A process of a node as seen from outside: whatever it asks of the world passes its gate, which a pause closes for a
 * while and a kill for good.
 */
export class Process {
  #state = 'running';
  /** What its calls to Meta take more than others'. */
  metaMs = 0;
  /** Whether it reaches a Meta that has a majority. */
  hasMeta = () => true;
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

  /** Resolves when the process may go on; never, when it is dead. */
  pass() {
    if (this.#state === 'running') return undefined;
    return new Promise((resolve) => {
      if (this.#state === 'paused') this.#waiting.push(resolve);
    });
  }

  /** Its clock: timers of a dead process never fire, those of a paused one late. */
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

import { describeError, type EngineContext, type EngineHealth, isStorageError, type Timer } from '@robustmq/core';

export const PROBE_INTERVAL_MS = 1000;

/**
 * Reports the store as failed if a probe after a failed call fails too. Probes continue until one succeeds, because
 * a node that is not ready may get no other writes.
 */
export class Health {
  readonly #ctx: EngineContext;
  readonly #probe: () => Promise<void>;
  #status: EngineHealth['status'] = 'ok';
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(ctx: EngineContext, probe: () => Promise<void>) {
    this.#ctx = ctx;
    this.#probe = probe;
  }

  committed(hadRoom: boolean): void {
    if (hadRoom) this.#report('ok', '');
    else {
      this.#report('full', 'free space in the store, delete a topic, or lower retention.bytes');
      this.suspect();
    }
  }

  suspect(): void {
    if (this.#isClosed) return;
    this.#timer ??= this.#ctx.clock.timer(PROBE_INTERVAL_MS, () => {
      this.#timer = undefined;
      this.#probe().catch((error) => {
        if (!isStorageError(error, 'DISK_FULL')) this.#report('failed', describeError(error));
      });
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #report(status: EngineHealth['status'], detail: string): void {
    if (status === this.#status || this.#isClosed) return;
    this.#status = status;
    this.#ctx.health({ status, detail });
  }
}

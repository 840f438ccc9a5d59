import type { BrokerContext } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { Catalog } from '../catalog.ts';

/** Applies changed policies to existing queues and exchanges in the background, yielding to the event loop. */
export class PolicyUpdates {
  readonly #ctx: Pick<BrokerContext, 'clock' | 'logger'>;
  readonly #catalog: Catalog;
  /** Virtual hosts whose update has not begun. Further changes to them share that update. */
  readonly #waiting = new Set<string>();
  #last: Promise<void> = Promise.resolve();

  constructor(ctx: Pick<BrokerContext, 'clock' | 'logger'>, catalog: Catalog) {
    this.#ctx = ctx;
    this.#catalog = catalog;
  }

  start(vhost: string): void {
    if (this.#waiting.has(vhost)) return;
    this.#waiting.add(vhost);
    this.#last = this.#last
      .then(async () => {
        this.#waiting.delete(vhost);
        const pace = new Pace(this.#ctx.clock);
        for (const _ of this.#catalog.reapplyPolicies(vhost)) await pace.turn();
      })
      .catch((err: unknown) => this.#ctx.logger.error({ err, vhost }, 'failed to apply the policies of a vhost'));
  }

  /** Resolves when all changes so far have been applied. */
  finished(): Promise<void> {
    return this.#last;
  }
}

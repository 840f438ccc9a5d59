import { type BrokerContext, isStorageError, type Topic } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { QueueSpec } from './spec.ts';
import { claim, claimChanges, isClaimedBy } from './topic-claim.ts';

const RETRY_MS = 1000;

/**
 * Claims each topic that lacks its queue's claim, such as one that was deleted and recreated while its queue existed.
 * Also updates claims after a policy has changed. Claims run one at a time, because each needs a commit to Meta.
 */
export class LateClaims {
  readonly #ctx: Pick<BrokerContext, 'storage' | 'clock' | 'logger'>;
  #last: Promise<void> = Promise.resolve();
  #pending = 0;

  constructor(ctx: Pick<BrokerContext, 'storage' | 'clock' | 'logger'>) {
    this.#ctx = ctx;
  }

  /**
   * Claims the topic unless its claim is up to date. Retries while `isOpen` returns true, that is, until the queue is
   * deleted or the node stops.
   */
  ensure(topic: Topic, spec: QueueSpec, isOpen: () => boolean): void {
    const { storage, clock, logger } = this.#ctx;
    // a claim in progress may be about to store rules that no longer apply
    if (this.#pending === 0 && isClaimedBy(topic, spec.identity) && claimChanges(topic, spec) === undefined) return;
    this.#pending++;
    this.#last = this.#last
      .then(async () => {
        const current = storage.topicById(topic.id);
        if (current === undefined || !isOpen()) return;
        await claim(storage, current, spec, false).catch((err: unknown) => {
          if (isStorageError(err) && err.retryable)
            void sleep({ clock }, RETRY_MS).then(() => this.ensure(topic, spec, isOpen));
          else if (isOpen())
            logger.warn(
              { err, queue: spec.identity.name },
              "a queue's messages are not protected from its topic's settings",
            );
        });
      })
      .finally(() => this.#pending--);
  }
}

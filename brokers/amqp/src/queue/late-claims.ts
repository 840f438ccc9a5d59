import { type BrokerContext, isStorageError, sleep, type Topic } from '@robustmq/core';
import type { QueueSpec } from './spec.ts';
import { claim, isClaimedBy } from './topic-claim.ts';

const RETRY_MS = 1000;

/**
 * Claims the topics of queues that an earlier release declared, and topics that were created again under a queue. One
 * at a time, since after an upgrade every queue needs a commit to Meta.
 */
export class LateClaims {
  readonly #ctx: Pick<BrokerContext, 'storage' | 'clock' | 'logger'>;
  #last: Promise<void> = Promise.resolve();

  constructor(ctx: Pick<BrokerContext, 'storage' | 'clock' | 'logger'>) {
    this.#ctx = ctx;
  }

  /** Retries while `isOpen`, which is false once the queue is deleted or the node stops. */
  ensure(topic: Topic, spec: QueueSpec, isOpen: () => boolean): void {
    const { storage, clock, logger } = this.#ctx;
    if (isClaimedBy(topic, spec.identity)) return;
    this.#last = this.#last.then(async () => {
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
    });
  }
}

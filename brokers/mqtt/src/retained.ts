import type { Message } from '@robustmq/broker-common/internal/mqtt';
import { Lazy } from '@robustmq/broker-common/internal/state';
import type { RetainedBranch, RetainedQuery, Topic } from '@robustmq/core';
import { isEnrolled } from './retained/enrolled-topics.ts';
import { RetainedMessages, type RetainedMessagesOptions } from './retained/retained-messages.ts';
import type { RetainedMessage } from './retained/retained-records.ts';

/** Retained messages. A single node creates their topic only when the first one is published. */
export class Retained {
  readonly #options: RetainedMessagesOptions;
  readonly #messages = new Lazy(() => RetainedMessages.open(this.#options));
  /** A restore can bring back such a topic without `__retained`. */
  readonly #hasEnrolledTopic: boolean;

  constructor(options: RetainedMessagesOptions) {
    this.#options = options;
    this.#hasEnrolledTopic = [...options.storage.topics()].some(isEnrolled);
    // in a cluster, other nodes may publish messages that this node has to copy
    if (this.isUsed || options.cluster !== undefined)
      this.#messages.get().catch((err) => options.logger.warn({ err }, 'retained messages cannot be read yet'));
  }

  get count(): number {
    return this.#messages.value?.count ?? 0;
  }

  /** See {@link RetainedMessages.hasRoomFor}. */
  hasRoomFor(message: Message): boolean {
    return this.#messages.value?.hasRoomFor(message) ?? true;
  }

  /** See {@link RetainedMessages.enroll}. */
  enroll(topic: Topic, message: Message): Promise<void> | undefined {
    const { value } = this.#messages;
    if (value !== undefined) return value.enroll(topic, message);
    return this.#messages.get().then((messages) => messages.enroll(topic, message));
  }

  /** See {@link RetainedMessages.find}. */
  async *find(...query: Parameters<RetainedMessages['find']>): AsyncGenerator<readonly RetainedMessage[]> {
    if (this.isUsed) yield* (await this.#messages.get()).find(...query);
  }

  /** See {@link RetainedMessages.children}. */
  async *children(prefix: string, query: RetainedQuery): AsyncGenerator<RetainedMessage | RetainedBranch> {
    if (this.isUsed) yield* (await this.#messages.get()).children(prefix, query);
  }

  /** See {@link RetainedMessages.at}. */
  async at(...lookup: Parameters<RetainedMessages['at']>): Promise<RetainedMessage | undefined> {
    return (await this.#messages.get()).at(...lookup);
  }

  async close(): Promise<void> {
    await (await this.#messages.opened())?.close();
  }

  get isUsed(): boolean {
    return this.#hasEnrolledTopic || this.#options.storage.topic('__retained') !== undefined;
  }
}

import type { Message, Publish } from '@robustmq/broker-common';
import type { Principal } from '@robustmq/core';
import { isServerOnly } from './handlers/publish.ts';
import type { PublishPath, Sender } from './publishing.ts';
import { SysTopics } from './sys-topics.ts';

/** Routes a will in the same way as a PUBLISH with the same topic name. */
export class Wills {
  readonly #publishing: PublishPath;
  readonly #sys: SysTopics;

  constructor(publishing: PublishPath, sys: SysTopics) {
    this.#publishing = publishing;
    this.#sys = sys;
  }

  /** Publishes the will of a session that ends with its connection. Resolves when the will is stored or refused. */
  async publish(will: Message, author: Principal | undefined): Promise<void> {
    if (!this.#handleReservedName(will)) await this.#publishing.publishWill(will, author);
  }

  /**
   * Prepares the will of a stored session for appending. Returns `undefined` if there is nothing to store.
   * @throws StorageError
   */
  async prepare(will: Message, sender: Sender): Promise<Publish | undefined> {
    if (this.#handleReservedName(will)) return undefined;
    const publish = await this.#publishing.prepare(will, sender);
    // the will must be stored after the client's earlier messages
    await this.#publishing.settled([publish.shard]);
    return publish;
  }

  /**
   * Handles a will with a reserved topic name. A bridge's state goes to the subscribers of `$SYS`; other reserved names
   * are dropped.
   * @returns false for an ordinary name
   */
  #handleReservedName(will: Message): boolean {
    if (isServerOnly(will.topic)) return true;
    if (!SysTopics.isIn(will.topic)) return false;
    this.#sys.publish(will);
    return true;
  }
}

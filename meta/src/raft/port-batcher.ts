import type { MessagePort } from 'node:worker_threads';

/**
 * Posts the messages of one tick to another thread as one array. Hundreds of shards call Meta at once after a failover,
 * and each post wakes the other thread.
 */
export class PortBatcher<Message> {
  readonly #port: Pick<MessagePort, 'postMessage'>;
  #waiting: Message[] = [];

  constructor(port: Pick<MessagePort, 'postMessage'>) {
    this.#port = port;
  }

  post(message: Message): void {
    // a tick callback runs after the pending promise continuations, which may add more
    if (this.#waiting.push(message) === 1) process.nextTick(() => this.flush());
  }

  /** Posts the waiting messages now. */
  flush(transfer: ArrayBuffer[] = []): void {
    const messages = this.#waiting;
    if (messages.length === 0) return;
    this.#waiting = [];
    this.#port.postMessage(messages, transfer);
  }
}

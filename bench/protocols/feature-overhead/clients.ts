import { Condition } from '@robustmq/core/internal/runtime';
import type { Ports } from '../../../test/support/server-process.ts';

export interface Message {
  readonly body: Buffer;
  /** A header or property, for filters. */
  readonly region: string;
}

export interface ClientOptions {
  /** The consumer asks only for messages whose region is `eu`. */
  readonly isFiltered?: boolean;
  readonly isTransactional?: boolean;
}

/** A producer and a consumer of one topic, each with its own connection. */
export interface Clients {
  readonly received: Counter;
  /** Resolves when all copies are acknowledged. Only a transactional producer uses `outcome`. */
  send(message: Message, copies: number, outcome: 'commit' | 'abort'): Promise<void>;
}

export interface Protocol {
  /** The number of messages that a producer sends before it waits. */
  readonly burst: number;
  /** The errors of `send` for a missing permission and for a schema mismatch. */
  readonly errors: { readonly denied: RegExp; readonly invalid: RegExp };
  /** The names of the features that the protocol does not have. */
  readonly lacks: readonly string[];
  connect(ports: Ports, topic: string, options: ClientOptions): Promise<Clients>;
}

export class Counter {
  value = 0;
  readonly #changed = new Condition();
  #error: unknown;

  add(count: number): void {
    this.value += count;
    this.#changed.notifyAll();
  }

  /** Makes {@link reach} throw. */
  fail(error: unknown): void {
    this.#error = error;
    this.#changed.notifyAll();
  }

  async reach(value: number): Promise<void> {
    while (this.value < value) {
      if (this.#error !== undefined) throw this.#error;
      await this.#changed.wait();
    }
  }
}

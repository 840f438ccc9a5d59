import { InFlightMap } from '@robustmq/core/internal/runtime';
import type { PublishSink } from '../model/port.ts';

/** Messages that this node has published to a queue and whose outcome is not known yet. */
export class InFlight implements PublishSink {
  /** Oldest first. */
  readonly #pending = new InFlightMap<number, { readonly sink: PublishSink; readonly token: number }>();
  #waiting: { readonly last: number; left: number; resolve(): void }[] = [];
  #last = 0;
  readonly #onRefused: () => void;

  constructor(onRefused: () => void = () => {}) {
    this.#onRefused = onRefused;
  }

  /** Starts tracking a message. @returns the token to pass to `published`, which forwards the outcome to `sink` */
  add(sink: PublishSink, token: number): number {
    this.#pending.set(++this.#last, { sink, token });
    return this.#last;
  }

  published(inFlightToken: number, outcome: Parameters<PublishSink['published']>[1]): void {
    const open = this.#pending.get(inFlightToken);
    this.#pending.delete(inFlightToken);
    if (outcome === 'refused') this.#onRefused();
    open?.sink.published(open.token, outcome);
    if (this.#waiting.length === 0) return;
    for (const waiter of this.#waiting) if (inFlightToken <= waiter.last && --waiter.left === 0) waiter.resolve();
    this.#waiting = this.#waiting.filter(({ left }) => left > 0);
  }

  /** Resolves when all messages currently in flight are settled. */
  settled(): Promise<void> | undefined {
    if (this.#pending.size === 0) return undefined;
    return new Promise((resolve) => this.#waiting.push({ last: this.#last, left: this.#pending.size, resolve }));
  }
}

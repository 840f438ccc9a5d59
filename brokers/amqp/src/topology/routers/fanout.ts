import type { Steps } from '@robustmq/broker-common/internal/net';
import { STEPS_PER_YIELD } from '../../limits.ts';
import type { FieldTable } from '../../model/message.ts';
import type { Route, Router } from './router.ts';

export class FanoutRouter implements Router {
  /** How many bindings each destination has. */
  readonly #counts = new Map<string, number>();

  add({ destination }: Route): void {
    this.#counts.set(destination, (this.#counts.get(destination) ?? 0) + 1);
  }

  remove({ destination }: Route): void {
    const left = (this.#counts.get(destination) ?? 0) - 1;
    if (left > 0) this.#counts.set(destination, left);
    else this.#counts.delete(destination);
  }

  *match(_keys: readonly string[], _headers: FieldTable, found: Set<string>): Steps {
    for (const destination of this.#counts.keys()) if (found.add(destination).size % STEPS_PER_YIELD === 0) yield;
  }
}

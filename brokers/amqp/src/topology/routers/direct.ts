import type { Steps } from '@robustmq/broker-common/internal/net';
import { STEPS_PER_YIELD } from '../../limits.ts';
import type { FieldTable } from '../../model/message.ts';
import { type Route, type Router, SetMap } from './router.ts';

export class DirectRouter implements Router {
  readonly #byKey = new SetMap<Route>();

  add(route: Route): void {
    this.#byKey.add(route.routingKey, route);
  }

  remove(route: Route): void {
    this.#byKey.delete(route.routingKey, route);
  }

  *match(keys: readonly string[], _headers: FieldTable, found: Set<string>): Steps {
    let steps = 0;
    for (const key of keys)
      for (const { destination } of this.#byKey.get(key)) {
        found.add(destination);
        if (++steps % STEPS_PER_YIELD === 0) yield;
      }
  }
}

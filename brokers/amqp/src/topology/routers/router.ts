import type { Steps } from '@robustmq/broker-common/internal/net';
import type { FieldTable } from '../../model/message.ts';

export interface Route {
  /** The id of a queue or an exchange. */
  readonly destination: string;
  readonly routingKey: string;
  readonly arguments: FieldTable;
}

/**
 * The bindings of one exchange, indexed so that routing cost depends on the matching bindings rather than on all
 * bindings.
 */
export interface Router {
  add(route: Route): void;
  /** `route` must be the object that was added. */
  remove(route: Route): void;
  /** Adds the matching destinations to `found`. */
  match(keys: readonly string[], headers: FieldTable, found: Set<string>): Steps;
}

/** A map of sets that removes empty sets. */
export class SetMap<Value> {
  readonly #sets = new Map<string, Set<Value>>();

  get(key: string): ReadonlySet<Value> {
    return this.#sets.get(key) ?? NONE;
  }

  add(key: string, value: Value): void {
    const set = this.#sets.get(key);
    if (set === undefined) this.#sets.set(key, new Set([value]));
    else set.add(value);
  }

  delete(key: string, value: Value): void {
    const set = this.#sets.get(key);
    if (set?.delete(value) === true && set.size === 0) this.#sets.delete(key);
  }
}

const NONE: ReadonlySet<never> = new Set();

import { MAX_LEVELS } from '../../topics/mqtt-names.ts';

/**
 * Subscriptions by topic filter, with one node per level, so that matching a name costs its levels rather than the
 * number of subscriptions. Each filter holds one value per subscriber. A node is freed with the last subscription below
 * it.
 */
export class SubscriptionTrie<Subscriber, Value> {
  readonly #root = new Node<Subscriber, Value>();
  #size = 0;
  /** Incremented on every change, so that callers can cache matches. */
  changes = 0;

  /** Number of (filter, subscriber) pairs. */
  get size(): number {
    return this.#size;
  }

  /** @returns the previous value [MQTT-3.8.4-3]. The filter must be valid. */
  set(filter: string, subscriber: Subscriber, value: Value): Value | undefined {
    let node = this.#root;
    this.changes++;
    for (const level of filter.split('/')) node = node.child(level);
    const before = node.setValue(subscriber, value);
    if (before === undefined) this.#size++;
    return before;
  }

  /** @returns the removed value. */
  delete(filter: string, subscriber: Subscriber): Value | undefined {
    const path = [this.#root];
    const levels = filter.split('/');
    for (const level of levels) {
      const next = path.at(-1)?.get(level);
      if (next === undefined) return undefined;
      path.push(next);
    }
    const before = path.at(-1)?.deleteValue(subscriber);
    if (before === undefined) return undefined;
    this.changes++;
    this.#size--;
    for (let at = levels.length; at > 0 && path[at]?.empty === true; at--) path[at - 1]?.remove(levels[at - 1] ?? '');
    return before;
  }

  /**
   * Calls `visit` for each subscription whose filter matches `name`; once per filter, so a subscriber may come up
   * several times.
   */
  match(name: string, visit: (subscriber: Subscriber, value: Value) => void): void {
    const levels = name.split('/', MAX_LEVELS + 1);
    // [MQTT-4.7.2-1] a leading wildcard does not match a name that begins with $
    walk(this.#root, levels, 0, !name.startsWith('$'), (node) => {
      node.visitValues(visit);
      return false;
    });
  }

  /** Calls `visit` for each subscription with exactly this filter. */
  visitFilter(filter: string, visit: (subscriber: Subscriber, value: Value) => void): void {
    let node: Node<Subscriber, Value> | undefined = this.#root;
    for (const level of filter.split('/')) node = node?.get(level);
    node?.visitValues(visit);
  }

  /** Whether any subscription matches `name`. */
  has(name: string): boolean {
    return walk(this.#root, name.split('/', MAX_LEVELS + 1), 0, !name.startsWith('$'), () => true);
  }
}

const NONE = Symbol('no subscriber');

class Node<Subscriber, Value> {
  /** Most filters have one subscriber, which is stored without a map. A second one moves it to `#values`. */
  #subscriber: Subscriber | typeof NONE = NONE;
  /** Set together with `#subscriber`. */
  #value: Value | undefined = undefined;
  #values: Map<Subscriber, Value> | undefined = undefined;
  plus: Node<Subscriber, Value> | undefined = undefined;
  hash: Node<Subscriber, Value> | undefined = undefined;
  literal: Map<string, Node<Subscriber, Value>> | undefined = undefined;

  get hasValues(): boolean {
    return this.#subscriber !== NONE || this.#values !== undefined;
  }

  get empty(): boolean {
    return !this.hasValues && this.plus === undefined && this.hash === undefined && this.literal === undefined;
  }

  /** @returns the previous value */
  setValue(subscriber: Subscriber, value: Value): Value | undefined {
    if (!this.hasValues || this.#subscriber === subscriber) return this.setOnly(subscriber, value);
    this.#values ??= new Map();
    if (this.#subscriber !== NONE) this.#values.set(this.#subscriber, this.setOnly(NONE, undefined) as Value);
    const before = this.#values.get(subscriber);
    this.#values.set(subscriber, value);
    return before;
  }

  /** @returns the removed value */
  deleteValue(subscriber: Subscriber): Value | undefined {
    if (this.#subscriber === subscriber) return this.setOnly(NONE, undefined);
    const before = this.#values?.get(subscriber);
    if (this.#values?.delete(subscriber) && this.#values.size === 0) this.#values = undefined;
    return before;
  }

  visitValues(visit: (subscriber: Subscriber, value: Value) => void): void {
    if (this.#subscriber !== NONE) visit(this.#subscriber, this.#value as Value);
    else for (const [subscriber, value] of this.#values ?? []) visit(subscriber, value);
  }

  get(level: string): Node<Subscriber, Value> | undefined {
    if (level === '+') return this.plus;
    if (level === '#') return this.hash;
    return this.literal?.get(level);
  }

  child(level: string): Node<Subscriber, Value> {
    const known = this.get(level);
    if (known !== undefined) return known;
    const made = new Node<Subscriber, Value>();
    if (level === '+') this.plus = made;
    else if (level === '#') this.hash = made;
    else {
      this.literal ??= new Map();
      this.literal.set(level, made);
    }
    return made;
  }

  remove(level: string): void {
    if (level === '+') this.plus = undefined;
    else if (level === '#') this.hash = undefined;
    else {
      this.literal?.delete(level);
      if (this.literal?.size === 0) this.literal = undefined;
    }
  }

  /** Returns the previous value. Not private, because a private method adds a field to every instance. */
  setOnly(subscriber: Subscriber | typeof NONE, value: Value | undefined): Value | undefined {
    const before = this.#value;
    this.#subscriber = subscriber;
    this.#value = value;
    return before;
  }
}

/** Depth first; stops and returns true as soon as `found` does. */
function walk<S, V>(
  node: Node<S, V>,
  levels: readonly string[],
  at: number,
  wildcards: boolean,
  found: (node: Node<S, V>) => boolean,
): boolean {
  // `#` matches zero or more levels
  if (wildcards && node.hash?.hasValues === true && found(node.hash)) return true;
  const level = levels[at];
  if (level === undefined) return node.hasValues && found(node);
  const literal = node.literal?.get(level);
  if (literal !== undefined && walk(literal, levels, at + 1, true, found)) return true;
  return wildcards && node.plus !== undefined && walk(node.plus, levels, at + 1, true, found);
}

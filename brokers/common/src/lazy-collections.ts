/**
 * Maps and sets that are allocated with their first entry. An empty `Map` takes about 180 bytes, and a connection has a
 * dozen that most clients never use. They all start as one shared empty collection, so the types have no `set` or
 * `add`: write `this.#map = withEntry(this.#map, key, value)` instead.
 */

export interface LazyMap<Key, Value> extends ReadonlyMap<Key, Value> {
  delete(key: Key): boolean;
  clear(): void;
}

export interface LazySet<Member> extends ReadonlySet<Member> {
  delete(member: Member): boolean;
}

export const EMPTY_MAP: LazyMap<never, never> = new Map<never, never>();
export const EMPTY_SET: LazySet<never> = new Set<never>();

/** Sets an entry. @returns the map to use from now on */
export function withEntry<Key, Value>(map: LazyMap<Key, Value>, key: Key, value: Value): LazyMap<Key, Value> {
  // every lazy map is a Map
  return (map === EMPTY_MAP ? new Map<Key, Value>() : (map as Map<Key, Value>)).set(key, value);
}

/** Adds a member. @returns the set to use from now on */
export function withMember<Member>(set: LazySet<Member>, member: Member): LazySet<Member> {
  // every lazy set is a Set
  return (set === EMPTY_SET ? new Set<Member>() : (set as Set<Member>)).add(member);
}

import type { Steps } from '@robustmq/broker-common/internal/net';
import { STEPS_PER_YIELD } from '../../limits.ts';
import type { FieldTable, Message } from '../../model/message.ts';
import { comparable, textOf } from '../fields.ts';
import type { Route, Router } from './router.ts';

/** The values of the exchange argument `hash-property`, and the properties that they name. */
export const HASH_PROPERTIES: ReadonlyMap<string, 'correlationId' | 'messageId' | 'timestamp'> = new Map([
  ['correlation_id', 'correlationId'],
  ['message_id', 'messageId'],
  ['timestamp', 'timestamp'],
] as const);

export const MAX_WEIGHT = 1_000_000;

/**
 * Picks one destination per key by weighted rendezvous hashing: each destination scores the key, and the highest score
 * wins. The result depends only on the names and weights, not on the order in which a node learned of the bindings.
 * Changing the hash would move keys between queues during an upgrade.
 */
export class ConsistentHashRouter implements Router {
  readonly #nameOf: (id: string) => string | undefined;
  readonly #members = new Map<Route, { readonly weight: number; seed?: number }>();

  /** `nameOf` returns undefined for a destination that does not exist. */
  constructor(nameOf: (id: string) => string | undefined) {
    this.#nameOf = nameOf;
  }

  add(route: Route): void {
    this.#members.set(route, { weight: Number(route.routingKey) });
  }

  remove(route: Route): void {
    this.#members.delete(route);
  }

  /** Pass the result of {@link hashKeyOf} as the only key. */
  *match([key = '']: readonly string[], _headers: FieldTable, found: Set<string>): Steps {
    const hash = hashOf(key);
    let best: { readonly destination: string; readonly name: string; readonly score: number } | undefined;
    let steps = 0;
    for (const [{ destination }, member] of this.#members) {
      if (++steps % STEPS_PER_YIELD === 0) yield;
      const name = this.#nameOf(destination);
      if (name === undefined) continue;
      member.seed ??= hashOf(name);
      const score = -member.weight / Math.log((mix(hash + mix(member.seed)) + 0.5) / 2 ** 32);
      if (best === undefined || score > best.score || (score === best.score && name < best.name))
        best = { destination, name, score };
    }
    if (best !== undefined) found.add(best.destination);
  }
}

/** The value that an exchange with these arguments hashes. All messages that lack it go to the same destination. */
export function hashKeyOf(table: FieldTable, { routingKey, properties }: Message): string {
  const header = textOf(table.get('hash-header'));
  if (header !== undefined) {
    const field = properties.headers?.get(header);
    return field === undefined ? '' : comparable(field);
  }
  const property = HASH_PROPERTIES.get(textOf(table.get('hash-property')) ?? '');
  return property === undefined ? routingKey : String(properties[property] ?? '');
}

/** FNV-1a. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return mix(hash);
}

/** The finalizer of MurmurHash3, which spreads every input bit over all 32 bits. */
function mix(value: number): number {
  let hash = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

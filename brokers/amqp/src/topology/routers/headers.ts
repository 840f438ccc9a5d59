import type { Steps } from '@robustmq/broker-common/internal/net';
import { STEPS_PER_YIELD } from '../../limits.ts';
import type { FieldTable, FieldValue } from '../../model/message.ts';
import { comparable, textOf } from '../fields.ts';
import { type Route, type Router, SetMap } from './router.ts';

export const MATCH_MODES: readonly string[] = ['all', 'any', 'all-with-x', 'any-with-x'];

interface Pattern {
  readonly destination: string;
  /** The pattern is considered only if the message has one of these terms. */
  readonly filedUnder: readonly string[];
  /** It then matches if the message has all of these terms. */
  readonly needs: readonly string[];
}

/** A term that every message has. */
const UNIVERSAL_TERM = '';

/**
 * Routes for a headers exchange, with an index of terms. A term is a header's name with its value, or the name alone
 * where a binding gives no value.
 */
export class HeadersRouter implements Router {
  readonly #byTerm = new SetMap<Pattern>();
  readonly #patterns = new Map<Route, Pattern>();

  add(route: Route): void {
    const mode = textOf(route.arguments.get('x-match')) ?? 'all';
    const terms = [...route.arguments]
      .filter(([name]) => (mode.endsWith('-with-x') ? name !== 'x-match' : !name.startsWith('x-')))
      .map(([name, field]) => termOf(name, field.type === 'V' ? undefined : field));
    const { destination } = route;
    const pattern = mode.startsWith('any')
      ? { destination, filedUnder: terms, needs: [] }
      : { destination, filedUnder: [this.#rarest(terms)], needs: terms };
    this.#patterns.set(route, pattern);
    for (const term of pattern.filedUnder) this.#byTerm.add(term, pattern);
  }

  remove(route: Route): void {
    const pattern = this.#patterns.get(route);
    if (pattern === undefined) return;
    this.#patterns.delete(route);
    for (const term of pattern.filedUnder) this.#byTerm.delete(term, pattern);
  }

  *match(_keys: readonly string[], headers: FieldTable, found: Set<string>): Steps {
    const terms = new Set([UNIVERSAL_TERM]);
    for (const [name, field] of headers) terms.add(termOf(name, undefined)).add(termOf(name, field));
    let steps = 0;
    for (const term of terms)
      for (const { needs, destination } of this.#byTerm.get(term)) {
        if (needs.every((needed) => terms.has(needed))) found.add(destination);
        steps += 1 + needs.length;
        if (steps < STEPS_PER_YIELD) continue;
        steps = 0;
        yield;
      }
  }

  #rarest(terms: readonly string[]): string {
    const count = (term: string): number => this.#byTerm.get(term).size;
    return terms.reduce((best, term) => (count(term) < count(best) ? term : best), terms[0] ?? UNIVERSAL_TERM);
  }
}

function termOf(name: string, field: FieldValue | undefined): string {
  return `${name.length}:${name}${field === undefined ? '' : comparable(field)}`;
}

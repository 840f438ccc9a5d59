import type { Steps } from '@robustmq/broker-common/internal/net';
import { STEPS_PER_YIELD } from '../../limits.ts';
import type { FieldTable } from '../../model/message.ts';
import type { Route, Router } from './router.ts';

interface Branch {
  /** True if the branch is reached through `#`, and so also matches any further word. */
  readonly repeats: boolean;
  children?: Map<string, Branch>;
  routes?: Set<Route>;
}

/**
 * A trie of words, where `*` matches one word and `#` any number of words, at any position (MQTT's trie allows it only
 * at the end). All matching branches advance together, word by word, so `#.a.#.a.#` needs no backtracking.
 */
export class TopicRouter implements Router {
  readonly #root: Branch = { repeats: false };

  add(route: Route): void {
    let branch = this.#root;
    for (const word of wordsOf(route.routingKey)) {
      branch.children ??= new Map();
      const child = branch.children.get(word) ?? { repeats: word === '#' };
      branch.children.set(word, child);
      branch = child;
    }
    branch.routes ??= new Set();
    branch.routes.add(route);
  }

  remove(route: Route): void {
    prune(this.#root, wordsOf(route.routingKey), route);
  }

  *match(keys: readonly string[], _headers: FieldTable, found: Set<string>): Steps {
    let steps = 0;
    for (const key of keys) {
      let reached = new Set<Branch>();
      enter(this.#root, reached);
      for (const word of wordsOf(key)) {
        const next = new Set<Branch>();
        for (const branch of reached) {
          if (branch.repeats) enter(branch, next);
          enter(branch.children?.get(word), next);
          enter(branch.children?.get('*'), next);
          if (++steps % STEPS_PER_YIELD === 0) yield;
        }
        reached = next;
        if (next.size === 0) break;
      }
      for (const { routes = [] } of reached)
        for (const { destination } of routes) {
          found.add(destination);
          if (++steps % STEPS_PER_YIELD === 0) yield;
        }
    }
  }
}

function wordsOf(key: string): string[] {
  return key === '' ? [] : key.split('.');
}

/** Adds the branch and each `#` that follows it, since `#` may match zero words. */
function enter(first: Branch | undefined, reached: Set<Branch>): void {
  for (let branch = first; branch !== undefined && !reached.has(branch); branch = branch.children?.get('#'))
    reached.add(branch);
}

/** Removes the route, and the branches that become empty. @returns whether this branch is now empty */
function prune(branch: Branch, [word, ...rest]: readonly string[], route: Route): boolean {
  if (word === undefined) branch.routes?.delete(route);
  else {
    const child = branch.children?.get(word);
    if (child !== undefined && prune(child, rest, route)) branch.children?.delete(word);
  }
  return !branch.routes?.size && !branch.children?.size;
}

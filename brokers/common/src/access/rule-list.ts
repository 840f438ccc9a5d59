import type { AccessRule, Resource } from '@robustmq/core';
import { SEPARATE_QUEUE_PREFIX } from '@robustmq/core/internal/settings';
import { hasWildcard } from '../topics/mqtt-names.ts';
import { type HostMatcher, hostMatcher } from './host-pattern.ts';

/** Up to this many rules are faster to scan than to look up. */
const MAX_SCANNED = 16;

interface Entry {
  readonly rule: AccessRule;
  readonly matchesHost: HostMatcher;
  readonly order: number;
}

/** One user's rules, indexed by the literal text with which their names begin. */
export class RuleList {
  #entries: Entry[] = [];
  /** By the length of the prefix, then by the prefix. Built on first use after a change. */
  #index: Map<number, Map<string, Entry[]>> | undefined;
  #added = 0;

  get size(): number {
    return this.#entries.length;
  }

  add(rule: AccessRule): void {
    this.#entries.push({ rule, matchesHost: hostMatcher(rule.host), order: this.#added++ });
    this.#index = undefined;
  }

  delete(rule: AccessRule): void {
    this.#entries = this.#entries.filter((entry) => entry.rule !== rule);
    this.#index = undefined;
  }

  /** Includes every rule that can apply to the resource, in the order in which they were added. */
  candidates(resource: Resource): readonly Entry[] {
    if (this.size <= MAX_SCANNED || resource.type === 'cluster') return this.#entries;
    const isMqtt = resource.type === 'mqtt-topic';
    if (isMqtt && hasWildcard(resource.name)) return this.#entries;
    if (resource.name.startsWith(SEPARATE_QUEUE_PREFIX)) return this.#entries;
    this.#index ??= indexOf(this.#entries);
    const names = isMqtt ? [resource.name, ...(resource.topics?.() ?? [])] : [resource.name];
    let found: readonly Entry[] = [];
    for (const [length, byPrefix] of this.#index)
      for (const name of names) {
        const more = byPrefix.get(name.slice(0, length));
        if (more !== undefined)
          found = found.length === 0 ? more : found.concat(more).sort((a, b) => a.order - b.order);
        if (length === 0) break;
      }
    return found;
  }
}

function indexOf(entries: readonly Entry[]): Map<number, Map<string, Entry[]>> {
  const index = new Map<number, Map<string, Entry[]>>();
  for (const entry of entries) {
    const { resource, name } = entry.rule;
    // without the last slash, because `a/#` matches `a`
    const prefix = resource === 'cluster' ? '' : name.replace(/\/?[*+#%].*/s, '');
    const byPrefix = index.get(prefix.length) ?? new Map<string, Entry[]>();
    const alike = byPrefix.get(prefix) ?? [];
    alike.push(entry);
    index.set(prefix.length, byPrefix.set(prefix, alike));
  }
  return index;
}

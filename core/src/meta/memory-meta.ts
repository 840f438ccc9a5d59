import { countWhile } from '../runtime/search.ts';
import {
  checkMutation,
  META_LIMITS,
  type Meta,
  type MetaCommitResult,
  type MetaEntry,
  type MetaEvent,
  type MetaMutation,
} from './port.ts';
import { applyMeta, emptyMetaState, MetaClientSession, type MetaLogEntry, settleMeta } from './state-machine.ts';
import { WatchHub } from './watch-hub.ts';

/** An in-memory Meta for tests of core and of engines. It follows the same rules as the durable one. */
export class MemoryMeta implements Meta {
  readonly #rows = new Map<string, MetaEntry>();
  /** The keys of `#rows` in ascending order. */
  readonly #keys: string[] = [];
  readonly #state = emptyMetaState();
  readonly #client = new MetaClientSession('memory');
  readonly #hub = new WatchHub(0);

  constructor() {
    this.#apply({ type: 'session-begun', session: this.#client.name });
  }

  async get(key: string): Promise<MetaEntry | undefined> {
    return this.#rows.get(key);
  }

  async list(options: { prefix: string; after?: string; limit?: number }): ReturnType<Meta['list']> {
    const limit = Math.min(options.limit ?? META_LIMITS.page, META_LIMITS.page);
    const { prefix, after } = options;
    const first = Math.max(this.#keysBelow(prefix), after === undefined ? 0 : this.#keysBelow(`${after}\0`));
    const isWanted = (at: number): boolean => this.#keys[first + at]?.startsWith(prefix) === true;
    const keys = this.#keys.slice(first, first + countWhile(limit + 1, isWanted));
    const entries = keys.slice(0, limit).flatMap((key) => this.#rows.get(key) ?? []);
    return { entries, revision: this.#state.revision, more: keys.length > limit };
  }

  async commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    checkMutation(mutation);
    const [result] = this.#apply({ type: 'mutations', mutations: [this.#client.send(mutation)] });
    if (result === undefined || !('ok' in result)) throw result;
    return result;
  }

  async commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    const results: MetaCommitResult[] = [];
    for (const mutation of mutations) results.push(await this.commit(mutation));
    return results;
  }

  watch(options: { prefix: string; from: number; signal: AbortSignal }): AsyncIterable<readonly MetaEvent[]> {
    return this.#hub.watch(options);
  }

  #keysBelow(key: string): number {
    return countWhile(this.#keys.length, (at) => (this.#keys[at] ?? key) < key);
  }

  #apply(entry: MetaLogEntry): ReturnType<typeof applyMeta>['results'] {
    const outcome = applyMeta(entry, this.#state, (key) => this.#rows.get(key)?.revision ?? 0);
    settleMeta(entry, outcome, this.#state);
    for (const { revision, events } of outcome.commits) {
      for (const event of events) {
        const { key } = event;
        if (event.type === 'put') {
          if (!this.#rows.has(key)) this.#keys.splice(this.#keysBelow(key), 0, key);
          this.#rows.set(key, { key, value: event.value, revision });
        } else if (this.#rows.delete(key)) this.#keys.splice(this.#keysBelow(key), 1);
      }
      this.#hub.publish(revision, events);
    }
    return outcome.results;
  }
}

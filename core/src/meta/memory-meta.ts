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
    const keys = [...this.#rows.keys()]
      .filter((key) => key.startsWith(options.prefix) && (options.after === undefined || key > options.after))
      .sort();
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

  #apply(entry: MetaLogEntry): ReturnType<typeof applyMeta>['results'] {
    const outcome = applyMeta(entry, this.#state, (key) => this.#rows.get(key)?.revision ?? 0);
    settleMeta(entry, outcome, this.#state);
    for (const { revision, events } of outcome.commits) {
      for (const event of events) {
        const { key } = event;
        if (event.type === 'put') this.#rows.set(key, { key, value: event.value, revision });
        else this.#rows.delete(key);
      }
      this.#hub.publish(revision, events);
    }
    return outcome.results;
  }
}

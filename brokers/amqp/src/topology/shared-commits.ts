import type { Entry } from './entries.ts';
import type { Change } from './rows.ts';

/** This many rows fit in one Meta commit, with two guards each and the largest arguments. */
const MAX_ROWS_PER_COMMIT = 40;

interface CommitBatch {
  readonly unchanged: Set<string>;
  readonly puts: Map<string, Entry>;
  readonly committed: Promise<boolean>;
}

/**
 * Rows that are put in the same tick share a commit, such as the bindings of an import. If one guard fails, all callers
 * retry.
 */
export class SharedCommits {
  readonly #commit: (change: Change) => Promise<boolean>;
  #open: CommitBatch | undefined;

  constructor(commit: (change: Change) => Promise<boolean>) {
    this.#commit = commit;
  }

  put(key: string, entry: Entry, unchanged: readonly [string, string]): Promise<boolean> {
    if (this.#open === undefined || this.#open.puts.size >= MAX_ROWS_PER_COMMIT) this.#open = this.#newBatch();
    this.#open.puts.set(key, entry);
    for (const guarded of unchanged) this.#open.unchanged.add(guarded);
    return this.#open.committed;
  }

  #newBatch(): CommitBatch {
    const [unchanged, puts] = [new Set<string>(), new Map<string, Entry>()];
    const committed = Promise.resolve().then(() => {
      if (this.#open?.puts === puts) this.#open = undefined;
      return this.#commit({ unchanged: [...unchanged], puts: [...puts] });
    });
    return { unchanged, puts, committed };
  }
}

import type { TailReader } from '../../log/tail-reader.ts';
import type { Candidates } from '../name-index/candidates.ts';
import { countBelow } from '../name-index/run-store.ts';
import type { Inbox } from './inbox.ts';

/** Approximate number of records per batch, which are read together. */
const RECORDS_PER_BATCH = 256;

export interface NextMatch {
  readonly at: number;
  /** Matches are sparse here, so the record can be read on its own, without its neighbours. */
  readonly isAlone: boolean;
}

/** Returns `undefined` if no index can serve these filters. Never rejects. */
export type LookUp = (from: number, filters: ReadonlySet<string>) => Promise<Candidates> | undefined;

interface Hint {
  readonly filters: ReadonlySet<string>;
  candidates: Candidates;
}

/** What the name index has said about the subscribers of a scan. Without a hint, a subscriber may want any record. */
export class ScanHints {
  readonly #tail: TailReader;
  readonly #lookUp: LookUp;
  readonly #hints = new Map<Inbox, Hint>();

  constructor(tail: TailReader, lookUp: LookUp) {
    this.#tail = tail;
    this.#lookUp = lookUp;
  }

  /** Looks up the subscriber's messages, unless its hint covers `from`. Never rejects. */
  fetch(inbox: Inbox, from: number): Promise<void> | undefined {
    if (this.#covering(inbox, from) !== undefined) return undefined;
    const filters = new Set(inbox.subscriptions.keys());
    const hint: Hint = { filters, candidates: { from, to: this.#tail.position } };
    this.#hints.set(inbox, hint);
    // the answer has no effect if the hint is forgotten meanwhile
    return this.#lookUp(from, filters)?.then((candidates) => {
      hint.candidates = candidates;
    });
  }

  subscribed(inbox: Inbox, filter: string): void {
    if (this.#hints.get(inbox)?.filters.has(filter) === false) this.forget(inbox);
  }

  forget(inbox: Inbox): void {
    this.#hints.delete(inbox);
  }

  /** The first offset at or after `from` that the subscriber may want. */
  next(inbox: Inbox, from: number): NextMatch {
    const candidates = this.#covering(inbox, from);
    if (candidates?.offsets === undefined) return { at: from, isAlone: false };
    const at = candidates.offsets[countBelow(candidates.offsets, from)];
    return { at: at ?? candidates.to, isAlone: at !== undefined };
  }

  /** Whether the subscribers together want so many records that hardly a batch could be skipped. */
  areDense(): boolean {
    let count = 0;
    let lowest = this.#tail.position;
    for (const { candidates } of this.#hints.values()) {
      count += candidates.offsets?.length ?? 0;
      lowest = Math.min(lowest, candidates.from);
    }
    return count * RECORDS_PER_BATCH >= this.#tail.position - lowest;
  }

  #covering(inbox: Inbox, offset: number): Candidates | undefined {
    const candidates = this.#hints.get(inbox)?.candidates;
    return candidates !== undefined && candidates.from <= offset && offset < candidates.to ? candidates : undefined;
  }
}

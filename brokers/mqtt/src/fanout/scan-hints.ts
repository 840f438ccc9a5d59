import { type Candidates, countBelow, type TailReader } from '@robustmq/broker-common/internal/log';
import type { CatchUpCursor } from './catch-up-cursor.ts';
import type { Inbox } from './inbox.ts';

/** Approximate number of records per batch, which are read together. */
const RECORDS_PER_BATCH = 256;
/** A hint is not extended beyond this many offsets. */
const MAX_HINT_OFFSETS = 1024;

export interface NextMatch {
  readonly at: number;
  /** Matches are sparse here, so the record can be read on its own, without its neighbours. */
  readonly isAlone: boolean;
}

/** Returns `undefined` if no index can serve these filters. Never rejects. */
export type LookUp = (from: number, filters: ReadonlySet<string>) => Promise<Candidates> | undefined;

interface Hint {
  readonly filters: ReadonlySet<string>;
  /** The subscriber's other filters. The hint ends where the first of them starts. */
  readonly omitted: Set<string>;
  readonly behind: CatchUpCursor;
  candidates: Candidates;
}

/** What the name index has said about the subscribers of a scan. Without a hint, a subscriber may want any record. */
export class ScanHints {
  readonly #tail: TailReader;
  readonly #lookUp: LookUp;
  readonly #hints = new Map<Inbox, Hint>();
  /** How many hints list each offset. */
  readonly #listed = new Map<number, number>();

  constructor(tail: TailReader, lookUp: LookUp) {
    this.#tail = tail;
    this.#lookUp = lookUp;
  }

  /** Looks up the subscriber's messages, unless its hint covers its cursor. Never rejects. */
  fetch(inbox: Inbox, behind: CatchUpCursor): Promise<void> | undefined {
    const from = behind.cursor;
    if (this.#covering(inbox, from) !== undefined) return undefined;
    const [filters, omitted] = [new Set<string>(), new Set<string>()];
    for (const filter of inbox.subscriptions.keys())
      (startOf(filter, inbox, behind) > from ? omitted : filters).add(filter);
    const hint: Hint = { filters, omitted, behind, candidates: { from, to: this.#tail.position } };
    this.forget(inbox);
    this.#hints.set(inbox, hint);
    return this.#lookUp(from, filters)?.then((first) => this.#complete(inbox, hint, first));
  }

  subscribed(inbox: Inbox, filter: string): void {
    const hint = this.#hints.get(inbox);
    if (hint?.filters.has(filter) === false) hint.omitted.add(filter);
  }

  unsubscribed(inbox: Inbox, filter: string): void {
    this.#hints.get(inbox)?.omitted.delete(filter);
  }

  forget(inbox: Inbox): void {
    this.#count(this.#hints.get(inbox), -1);
    this.#hints.delete(inbox);
  }

  /** The first offset at or after `from` that the subscriber may want. */
  next(inbox: Inbox, from: number): NextMatch {
    const candidates = this.#covering(inbox, from);
    if (candidates?.offsets === undefined) return { at: from, isAlone: false };
    const at = candidates.offsets[countBelow(candidates.offsets, from)] ?? candidates.to;
    return { at: Math.min(at, candidates.to), isAlone: at < candidates.to };
  }

  /** The offset up to which the subscriber's few messages are known. */
  knownTo(inbox: Inbox, from: number): number {
    const candidates = this.#covering(inbox, from);
    return candidates?.offsets === undefined ? from : candidates.to;
  }

  /** Whether the subscribers together want so many records that hardly a batch could be skipped. */
  areDense(): boolean {
    let lowest = this.#tail.position;
    for (const { candidates } of this.#hints.values()) lowest = Math.min(lowest, candidates.from);
    return this.#listed.size * RECORDS_PER_BATCH >= this.#tail.position - lowest;
  }

  /** One answer covers only a part of the backlog if the subscriber has many filters or messages. */
  async #complete(inbox: Inbox, hint: Hint, first: Candidates): Promise<void> {
    let { to, offsets } = first;
    const isWanted = (): boolean => this.#hints.get(inbox) === hint;
    while (offsets !== undefined && offsets.length < MAX_HINT_OFFSETS && to < hint.candidates.to && isWanted()) {
      const more = await this.#lookUp(to, hint.filters);
      if (more?.offsets === undefined || more.to <= to) break;
      [to, offsets] = [more.to, offsets.concat(more.offsets)];
    }
    if (!isWanted()) return;
    hint.candidates = offsets === undefined ? first : { from: first.from, to, offsets };
    this.#count(hint, 1);
  }

  #count(hint: Hint | undefined, change: 1 | -1): void {
    for (const offset of hint?.candidates.offsets ?? []) {
      const count = (this.#listed.get(offset) ?? 0) + change;
      if (count === 0) this.#listed.delete(offset);
      else this.#listed.set(offset, count);
    }
  }

  #covering(inbox: Inbox, offset: number): Candidates | undefined {
    const hint = this.#hints.get(inbox);
    if (hint === undefined) return undefined;
    const { candidates } = hint;
    let { to } = candidates;
    // not stored, because a rewind moves a subscription's start
    for (const filter of hint.omitted) to = Math.min(to, startOf(filter, inbox, hint.behind));
    if (offset < candidates.from || offset >= to) return undefined;
    return to === candidates.to ? candidates : { ...candidates, to };
  }
}

function startOf(filter: string, { subscriptions }: Inbox, { since }: CatchUpCursor): number {
  const subscription = subscriptions.get(filter);
  return (subscription && since.get(subscription)) ?? 0;
}

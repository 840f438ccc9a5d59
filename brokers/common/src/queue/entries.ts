/** A window's entries, indexed so that the cost of a delivery does not depend on how many others are unfinished. */
import { DueTimes } from '../state/due-times.ts';
import { KeyOrder } from './key-order.ts';

/** Entries are stored in pages of this many offsets. */
export const PAGE = 64;

/** Why a message has become a dead letter. */
export type DeadReason = 'rejected' | 'released' | 'timed-out' | 'consumer-gone';

/** Where a dead letter is stored. */
export interface LetterPlace {
  readonly topicId: string;
  readonly shard: number;
  readonly offset: number;
  /** The letter has only the history, so the original record is needed too. */
  readonly isOmitted?: true;
}

/** A message whose content is that of its dead letter. */
export interface Retried {
  readonly offset: number;
  readonly letter: LetterPlace;
}

export interface Entry {
  readonly offset: number;
  /** `counted` and `dead` are for consumers that keep their own position; see `Window.count`. */
  readonly state: 'available' | 'taken' | 'dying' | 'counted' | 'dead';
  readonly deliveries: number;
  /** When a taken entry becomes available again, or a counted or dead one is removed. */
  readonly until?: number | undefined;
  /** The consumer of a taken entry. Absent during a redelivery delay. */
  readonly consumer?: string | undefined;
  /** A hash of the message's key, in a queue that orders by key. */
  readonly key?: number | undefined;
  /** This is the message's last delivery. */
  readonly isLast?: boolean | undefined;
  readonly reason?: DeadReason | undefined;
  /** Why a dispatcher holds an available entry instead of delivering it. */
  readonly heldFor?: string | undefined;
  /** Set for a retried dead letter, whose content is read from there (see retried.ts). */
  readonly letter?: LetterPlace | undefined;
}

export function pageOf(offset: number): number {
  return Math.floor(offset / PAGE);
}

export class Entries {
  size = 0;
  readonly counts: Record<Entry['state'], number> = { available: 0, taken: 0, dying: 0, counted: 0, dead: 0 };
  /** The available entries that have been delivered before. */
  dueRetries = 0;
  /** The offsets of the dying entries, in the order in which they failed. */
  readonly dying: Set<number> = new Set();
  /** The entries with a letter, by offset, and the offsets of those that are available. */
  readonly retried: Map<number, LetterPlace> = new Map();
  readonly #availableRetried = new Set<number>();
  /** Each page is in ascending offset order. */
  readonly #pages = new Map<number, Entry[]>();
  readonly #keys = new KeyOrder();
  readonly #countByConsumer = new Map<string, number>();
  /** Pages by their earliest deadline, and by their first deliverable offset. */
  readonly #deadlines = new DueTimes<number>();
  readonly #deliverable = new DueTimes<number>();
  /** Pages whose place in those two heaps may be out of date. */
  readonly #stale = new Set<number>();

  /** The first entry that needs its record in the log. This and the next two are Infinity if there is none. */
  get firstOffset(): number {
    let first = Number.POSITIVE_INFINITY;
    for (const [page, entries] of this.#pages)
      if (page * PAGE < first) first = entries.find(({ letter }) => !letter || letter.isOmitted)?.offset ?? first;
    return first;
  }

  get firstDeliverable(): number {
    this.#refresh();
    return this.#deliverable.next;
  }

  get firstDeadline(): number {
    this.#refresh();
    return this.#deadlines.next;
  }

  get(offset: number): Entry | undefined {
    return this.page(pageOf(offset)).find((entry) => entry.offset === offset);
  }

  page(page: number): readonly Entry[] {
    return this.#pages.get(page) ?? [];
  }

  /** The first `limit` matching entries, in ascending offset order. */
  filter(matches: (entry: Entry) => boolean, limit: number): Entry[] {
    const found: Entry[] = [];
    if (limit === 0) return found;
    for (const page of [...this.#pages.keys()].sort((a, b) => a - b))
      for (const entry of this.page(page)) if (matches(entry) && found.push(entry) === limit) return found;
    return found;
  }

  /** Leaves out retried letters, which are not read from the log. */
  availableIn(from: number, to: number): Entry[] {
    const matches = ({ offset, state, letter }: Entry): boolean =>
      state === 'available' && offset >= from && offset < to && letter === undefined;
    // retention can leave a gap of any size
    if (pageOf(to) - pageOf(from) > this.#pages.size) return this.filter(matches, this.counts.available);
    const found: Entry[] = [];
    for (let page = pageOf(from); page * PAGE < to; page++) found.push(...this.page(page).filter(matches));
    return found;
  }

  /** The entries whose deadline has passed, from at most `maxPages` pages. */
  overdue(now: number, maxPages: number): Entry[] {
    this.#refresh();
    const found: Entry[] = [];
    for (let pages = 0; pages < maxPages; pages++) {
      const page = this.#deadlines.take(now);
      if (page === undefined) break;
      this.#stale.add(page);
      found.push(...this.page(page).filter(({ until }) => until !== undefined && until <= now));
    }
    return found;
  }

  countHeldBy(consumer: string): number {
    return this.#countByConsumer.get(consumer) ?? 0;
  }

  /** Whether the entry is available, and no older one has the same key. */
  isDeliverable({ state, key, offset, letter }: Entry): boolean {
    if (state !== 'available' || key === undefined) return state === 'available';
    return (this.#keys.first(key) ?? offset) >= offset && (letter === undefined || !this.#isKeyTaken(key));
  }

  /** The first retried letters below `before` that can be delivered now. */
  deliverableRetried(limit: number, before: number): Retried[] {
    const found = [];
    for (const offset of this.#availableRetried) {
      const entry = offset < before ? this.get(offset) : undefined;
      if (entry?.letter === undefined || !this.isDeliverable(entry)) continue;
      if (found.push({ offset, letter: entry.letter }) === limit) break;
    }
    return found;
  }

  set(entry: Entry): void {
    const page = this.#pages.get(pageOf(entry.offset)) ?? [];
    const at = page.findLastIndex(({ offset }) => offset < entry.offset) + 1;
    const old = page[at]?.offset === entry.offset ? page[at] : undefined;
    page.splice(at, old === undefined ? 0 : 1, entry);
    this.#pages.set(pageOf(entry.offset), page);
    this.#index(entry.offset, old, entry);
  }

  delete(offset: number): boolean {
    const page = this.#pages.get(pageOf(offset)) ?? [];
    const at = page.findIndex((entry) => entry.offset === offset);
    if (at < 0) return false;
    this.#index(offset, page.splice(at, 1)[0], undefined);
    if (page.length === 0) this.#pages.delete(pageOf(offset));
    return true;
  }

  /** @param entries in ascending offset order */
  replacePage(page: number, entries: readonly Entry[]): void {
    const old = new Map(this.page(page).map((entry) => [entry.offset, entry]));
    for (const entry of entries) {
      this.#index(entry.offset, old.get(entry.offset), entry);
      old.delete(entry.offset);
    }
    for (const entry of old.values()) this.#index(entry.offset, entry, undefined);
    if (entries.length === 0) this.#pages.delete(page);
    else this.#pages.set(page, entries.slice());
  }

  /** A retried letter is put in front of its key's other entries, one of which a consumer may hold. */
  #isKeyTaken(key: number): boolean {
    for (const offset of this.#keys.all(key)) {
      const entry = this.get(offset);
      if (entry?.state === 'taken') return true;
      if (entry?.letter === undefined) break;
    }
    return false;
  }

  #index(offset: number, old: Entry | undefined, entry: Entry | undefined): void {
    this.#stale.add(pageOf(offset));
    if (entry !== undefined) this.#count(entry, 1);
    if (old !== undefined) this.#count(old, -1);
    if (entry?.state === 'dying') this.dying.add(offset);
    else if (old?.state === 'dying') this.dying.delete(offset);
    if (entry?.letter !== undefined) this.retried.set(offset, entry.letter);
    else if (old?.letter !== undefined) this.retried.delete(offset);
    if (entry?.letter !== undefined && entry.state === 'available') this.#availableRetried.add(offset);
    else if (old?.letter !== undefined) this.#availableRetried.delete(offset);
    if (old?.key === entry?.key) return;
    // another entry may become the first of its key, or cease to be
    if (old?.key !== undefined) {
      this.#keys.delete(old.key, offset);
      this.#stale.add(pageOf(this.#keys.first(old.key) ?? offset));
    }
    if (entry?.key !== undefined) {
      this.#stale.add(pageOf(this.#keys.first(entry.key) ?? offset));
      this.#keys.add(entry.key, offset);
    }
  }

  #count({ state, deliveries, consumer }: Entry, change: 1 | -1): void {
    this.size += change;
    this.counts[state] += change;
    if (state === 'available' && deliveries > 0) this.dueRetries += change;
    if (consumer === undefined) return;
    const held = this.countHeldBy(consumer) + change;
    if (held === 0) this.#countByConsumer.delete(consumer);
    else this.#countByConsumer.set(consumer, held);
  }

  #refresh(): void {
    for (const page of this.#stale) {
      const entries = this.page(page);
      const deadline = entries.reduce((first, { until = first }) => Math.min(first, until), Number.POSITIVE_INFINITY);
      if (deadline === Number.POSITIVE_INFINITY) this.#deadlines.delete(page);
      else this.#deadlines.set(page, deadline);
      const deliverable = entries.find((entry) => entry.letter === undefined && this.isDeliverable(entry));
      if (deliverable === undefined) this.#deliverable.delete(page);
      else this.#deliverable.set(page, deliverable.offset);
    }
    this.#stale.clear();
  }
}

export function isSamePlace(a: LetterPlace | undefined, b: LetterPlace | undefined): boolean {
  return a?.topicId === b?.topicId && a?.shard === b?.shard && a?.offset === b?.offset;
}

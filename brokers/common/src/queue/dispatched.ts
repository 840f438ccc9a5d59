import { RobustError, type Shard, type Topic } from '@robustmq/core';
import type { Publish } from '../state/machine.ts';
import type { Ask, Resumed } from './commands.ts';
import { PAGE } from './entries.ts';
import { OffsetRanges } from './offset-ranges.ts';
import { MAX_HEADERS_LENGTH } from './progress.ts';
import { sourceOf } from './receive.ts';
import type { DispatcherEpoch } from './records.ts';
import type { Advance, Change, ChangedHeaders } from './window.ts';

/**
 * Maximum pages that one `advance` or `forward` command may change, so that its step stays within the record limit and
 * takes only a few milliseconds.
 */
const MAX_ADVANCE_PAGES = 64;
const MAX_FORWARD_PAGES = 4;
/** The most messages whose headers are asked for or stored in one command. */
const HEADERS_PER_COMMAND = 500;

/** A message to finish, and the dead letters to publish for it. */
export interface Forwarded {
  readonly offset: number;
  readonly letters: readonly Publish[];
}

/**
 * The stored state of a queue with a single dispatcher (see progress.ts). Such queues are not visible to operators or
 * share groups. Every call is idempotent, and may throw as {@link Ask} describes.
 */
export class DispatchedQueue {
  readonly #ask: Ask;
  readonly #id: string;

  constructor(ask: Ask, id: string) {
    this.#ask = ask;
    this.#id = id;
  }

  /**
   * Sets the start offsets, unless the queue has already started in this topic. Shards without one are read from the
   * beginning.
   * @returns false if the limit on queues is reached
   */
  async begin(topic: Topic, starts: readonly number[]): Promise<boolean> {
    return (await this.#ask(this.#id, 'begin', { topicId: topic.id, starts })) === 'done';
  }

  /**
   * Starts a new dispatcher epoch. Call this before delivering anything. Null if the queue has not started in the
   * topic.
   */
  beginEpoch(topic: Topic): Promise<DispatcherEpoch | null> {
    return this.#ask(this.#id, 'takeTurn', { topicId: topic.id });
  }

  /** Call this when the dispatcher stops delivering. */
  async endEpoch(topic: Topic, turn: DispatcherEpoch): Promise<void> {
    await this.#ask(this.#id, 'endTurn', { topicId: topic.id, turn });
  }

  /** Returns the stored progress in the shard, or null if the queue has not started in the topic. */
  resume(shard: Shard): Promise<Resumed | null> {
    return this.#ask(this.#id, 'resume', sourceOf(shard));
  }

  /** Returns the changed headers of the messages that {@link resume} lists as modified, by offset. */
  async headers(shard: Shard, offsets: readonly number[]): Promise<Map<number, string>> {
    const all = new Map<number, string>();
    for (let at = 0; at < offsets.length;) {
      const asked = offsets.slice(at, at + HEADERS_PER_COMMAND);
      const found = await this.#ask(this.#id, 'headers', { ...sourceOf(shard), offsets: asked });
      for (const [offset, headers] of found) all.set(offset, headers);
      const last = found.at(-1);
      at += last === undefined ? asked.length : asked.indexOf(last[0]) + 1;
    }
    return all;
  }

  /** Stores the dispatcher's progress. @returns the ack floor, or null if the queue was deleted */
  async advance(shard: Pick<Shard, 'topic' | 'index'>, advance: Advance): Promise<number | null> {
    const { from, next, changes, held = [], headers = [], backlog } = advance;
    const heldAt = new Map(held.map((entry) => [entry[0], [entry]]));
    const headersAt = new Map(headers.map((entry) => [entry[0], entry]));
    const sorted = changes.toSorted(([a], [b]) => a - b);
    const pieces = splitByPages(sorted, ([offset]) => offset, MAX_ADVANCE_PAGES).flatMap((piece) =>
      splitByHeaders(piece, headersAt),
    );
    const [skipped, takenUp] = [new OffsetRanges(advance.skipped), new OffsetRanges(advance.takenUp)];
    let floor: number | null = null;
    let reported = from;
    for (const [at, piece] of pieces.entries()) {
      // never advance past a message whose change is sent in a later command
      const [start, end] = [at === 0 ? 0 : piece[0]?.[0], pieces[at + 1]?.[0]?.[0]];
      const reached = Math.min(next, end ?? next);
      floor = await this.#ask(this.#id, 'advance', {
        ...sourceOf(shard),
        from: reported,
        next: reached,
        changes: piece,
        ...(!skipped.isEmpty && { skipped: skipped.within(start, end) }),
        ...(!takenUp.isEmpty && { takenUp: takenUp.within(start, end) }),
        ...(backlog && reached === next && { backlog }),
        ...(held.length > 0 && { held: piece.flatMap(([offset]) => heldAt.get(offset) ?? []) }),
        ...(headers.length > 0 && {
          headers: piece.map(([offset]) => headersAt.get(offset)).filter((each) => each !== undefined),
        }),
      });
      reported = Math.max(reported, reached);
    }
    return floor;
  }

  /**
   * Finishes messages that are stored as unfinished, each atomically with its dead letters.
   * @returns the offsets that are now finished, and the error for the others
   */
  async forward(shard: Shard, all: readonly Forwarded[]): Promise<{ ended: number[]; error?: unknown }> {
    const result: { ended: number[]; error?: unknown } = { ended: [] };
    const forward = async (piece: readonly Forwarded[]): Promise<void> => {
      const messages = piece.map(({ offset, letters }) => ({
        offset,
        letters: letters.map(({ shard, record }) => ({ ...sourceOf(shard), record })),
      }));
      const answer = await this.#ask(this.#id, 'forward', { ...sourceOf(shard), messages });
      if (answer instanceof RobustError) throw answer;
      result.ended.push(...answer);
    };
    const pieces = splitByPages(all, ({ offset }) => offset, MAX_FORWARD_PAGES);
    for (const outcome of await Promise.allSettled(pieces.map(forward)))
      if (outcome.status === 'rejected') result.error = outcome.reason;
    return result;
  }

  /** Delivers everything from this offset on, and nothing before it. */
  async reset(shard: Shard, offset: number): Promise<void> {
    await this.#ask(this.#id, 'reset', { ...sourceOf(shard), offset });
  }

  async delete(): Promise<void> {
    while ((await this.#ask(this.#id, 'delete', {})) === 'more');
  }
}

/** Splits the items, in their order, into groups that each touch at most `pages` pages. Returns at least one group. */
function splitByPages<T>(all: readonly T[], offsetOf: (one: T) => number, pages: number): T[][] {
  const pieces: T[][] = [];
  let piece: T[] = [];
  let touched = new Set<number>();
  for (const one of all) {
    const page = Math.floor(offsetOf(one) / PAGE);
    if (touched.add(page).size > pages) {
      pieces.push(piece);
      piece = [];
      touched = new Set([page]);
    }
    piece.push(one);
  }
  return [...pieces, piece];
}

/** Splits the changes, in their order, into groups whose headers fit in one command. Returns at least one group. */
function splitByHeaders(changes: readonly Change[], headersAt: ReadonlyMap<number, ChangedHeaders>): Change[][] {
  const pieces: Change[][] = [];
  let piece = { changes: [] as Change[], count: 0, length: 0 };
  for (const change of changes) {
    const length = headersAt.get(change[0])?.[1].length;
    if (length !== undefined) {
      if (piece.count === HEADERS_PER_COMMAND || (piece.count > 0 && piece.length + length > MAX_HEADERS_LENGTH)) {
        pieces.push(piece.changes);
        piece = { changes: [], count: 0, length: 0 };
      }
      piece.count++;
      piece.length += length;
    }
    piece.changes.push(change);
  }
  return [...pieces, piece.changes];
}

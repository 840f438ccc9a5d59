import type { ReadAhead } from '../read/read-ahead.ts';

/** An offset and the position of the batch that contains it. */
export interface OffsetPosition {
  readonly offset: number;
  readonly position: number;
}

/** The state of one sequential reader. */
export interface ReadCursor {
  readonly ahead: ReadAhead;
  /**
   * Where the previous read began. A caller rereads batches that did not fit into its response, which still counts as
   * sequential.
   */
  began: OffsetPosition;
  ended: OffsetPosition;
}

const NO_POSITION: OffsetPosition = { offset: -1, position: -1 };
/** Maximum number of sequential readers tracked per segment. Beyond that, the least recently used cursor is dropped. */
const MAX_CURSORS = 8;

/**
 * Several consumers may share one segment reader. Each gets its own cursor, so that one consumer's read does not cancel
 * another's read-ahead.
 */
export class ReadCursors {
  readonly #createReadAhead: () => ReadAhead;
  /** Ordered from least to most recently used. */
  readonly #cursors: ReadCursor[] = [];

  constructor(begin: () => ReadAhead) {
    this.#createReadAhead = begin;
  }

  /**
   * Returns the cursor that continues at `offset` and the position of that offset, or a new cursor without a position.
   */
  at(offset: number): { readonly cursor: ReadCursor; readonly position: number | undefined } {
    const index = this.#cursors.findLastIndex(({ began, ended }) => ended.offset === offset || began.offset === offset);
    const [known] = index < 0 ? [] : this.#cursors.splice(index, 1);
    const cursor = known ?? { ahead: this.#createReadAhead(), began: NO_POSITION, ended: NO_POSITION };
    this.#cursors.push(cursor);
    if (this.#cursors.length > MAX_CURSORS) this.#cursors.shift()?.ahead.close();
    const place = [cursor.ended, cursor.began].find((one) => one.offset === offset);
    return { cursor, position: place?.position };
  }

  close(): void {
    for (const { ahead } of this.#cursors.splice(0)) ahead.close();
  }
}

import type { FetchOptions, PieceCache, ReadObject } from './piece-cache.ts';

/**
 * Prefetches for one sequential reader. The window starts at one piece and doubles with each piece that the reader
 * finishes. A seek resets it. The window is refilled in halves, so that several pieces share a request.
 */
export class ReadAhead {
  readonly #pieces: PieceCache;
  readonly #object: ReadObject;
  /** One past the last byte that is worth fetching. */
  readonly #end: number;
  readonly #maxPieces: number;
  readonly #options: FetchOptions;
  /** How many pieces may be prefetched. 0 after a seek. */
  #window = 0;
  /** The piece that the reader is in. */
  #currentPiece = -1;
  /** The last piece requested. */
  #lastRequested = -1;
  #abort = new AbortController();

  constructor(pieces: PieceCache, object: ReadObject, end: number, maxPieces: number, options: FetchOptions) {
    this.#pieces = pieces;
    this.#object = object;
    this.#end = end;
    this.#maxPieces = maxPieces;
    this.#options = options;
  }

  /** Reports that the reader requests bytes up to `to`. `sequential` means that they follow its previous read. */
  moved(to: number, sequential: boolean): void {
    const piece = this.#pieceOf(to);
    if (!sequential || piece < this.#currentPiece) {
      this.#stop();
      this.#currentPiece = piece;
      this.#lastRequested = piece;
      return;
    }
    if (this.#window === 0) {
      if (this.#maxPieces === 0) return;
      this.#window = 1;
    } else if (piece > this.#currentPiece) this.#window = Math.min(this.#maxPieces, this.#window * 2);
    this.#currentPiece = piece;
    this.#lastRequested = Math.max(this.#lastRequested, piece);
    this.#fetch();
  }

  close(): void {
    this.#stop();
  }

  #fetch(): void {
    const { pieceBytes } = this.#pieces;
    const last = this.#pieceOf(this.#end);
    // a reader that has fetched everything releases its share of the cache
    if (this.#lastRequested >= last) {
      this.#pieces.removeReader(this);
      return;
    }
    this.#pieces.addReader(this);
    const window = Math.min(this.#window, this.#pieces.readAheadLimit);
    const until = Math.min(this.#currentPiece + window, last);
    const wanted = until - this.#lastRequested;
    if (wanted <= 0 || (wanted < window / 2 && until < last)) return;
    const at = (this.#lastRequested + 1) * pieceBytes;
    this.#lastRequested = until;
    // ignore errors: the actual read fetches the range again and reports them
    this.#pieces
      .range(this.#object, at, Math.min((until + 1) * pieceBytes, this.#end) - at, {
        ...this.#options,
        signal: this.#abort.signal,
      })
      .catch(() => {});
  }

  #stop(): void {
    if (this.#window === 0) return;
    this.#window = 0;
    this.#pieces.removeReader(this);
    this.#abort.abort();
    this.#abort = new AbortController();
  }

  #pieceOf(to: number): number {
    return Math.floor((to - 1) / this.#pieces.pieceBytes);
  }
}

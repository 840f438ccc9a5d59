/** The requests to the writer thread and its responses. They are plain data, because they cross threads. */
export interface Group {
  readonly works: readonly Work[];
  /** The concatenated bytes of all operations. */
  readonly bytes: Uint8Array;
}

export type Work =
  | ({ readonly kind: 'create'; readonly id: string; readonly base: number; readonly epoch: number } & Bytes)
  | ({ readonly kind: 'append'; readonly key: number; readonly base: number } & Batches)
  | { readonly kind: 'seal'; readonly key: number }
  | { readonly kind: 'recover'; readonly id: string; readonly epoch: number }
  | { readonly kind: 'begin' }
  | ({ readonly kind: 'part'; readonly key: number } & Batches)
  | ({ readonly kind: 'publish'; readonly key: number; readonly segment: PublishedSegment } & Bytes)
  | { readonly kind: 'delete'; readonly id: string }
  | { readonly kind: 'sweep'; readonly not: readonly number[] }
  | { readonly kind: 'prove' };

/** The position of this operation's bytes within the group's bytes, filled in when the group is sent. */
interface Bytes {
  at: number;
  readonly length: number;
}

interface Batches extends Bytes {
  readonly rows: readonly BatchRow[];
}

export interface BatchRow {
  /** Relative to the start of this operation's bytes. */
  readonly at: number;
  readonly length: number;
  readonly prev: number;
  readonly base: number;
  readonly next: number;
  readonly maxTimestamp: number;
  readonly digest: number;
}

export interface PublishedSegment {
  readonly id: string;
  readonly base: number;
  readonly end: number;
  readonly last: number;
  readonly epoch: number;
  readonly uid: string;
  readonly bytes: number;
  readonly crc: number;
  readonly batches: number;
}

export type WorkResult = WorkSuccess | WorkRejection;

export interface WorkSuccess {
  readonly key: number;
  readonly end: number;
  readonly bytes: number;
  readonly crc: number;
}

/** The operation had no effect. */
export interface WorkRejection {
  readonly code: 'SEGMENT_EXISTS' | 'SEGMENT_UNKNOWN' | 'FENCED' | 'OFFSET_MISMATCH' | 'CORRUPT';
  readonly detail: string;
}

export type FromWorker =
  | { readonly opened: { readonly incarnation: string } }
  | { readonly answers: readonly WorkResult[] }
  | { readonly failed: Failure };

export interface Failure {
  readonly code: 'IO_ERROR' | 'CORRUPT' | 'FORMAT_TOO_NEW';
  readonly detail: string;
}

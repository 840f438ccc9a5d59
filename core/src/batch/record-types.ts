export interface RecordHeader {
  readonly key: string;
  readonly value: Uint8Array | null;
}

export interface RecordToWrite {
  /** Milliseconds since 1970; -1: none. */
  readonly timestamp: number;
  /** `null` is distinct from an empty key. */
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers?: readonly RecordHeader[];
}

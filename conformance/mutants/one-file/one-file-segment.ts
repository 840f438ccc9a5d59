import type { IngestResult } from '@robustmq/core';

/**
 * One batch's offsets, file position, size and largest timestamp. It is a tuple of numbers because it is stored in
 * frames.
 */
export type Entry = readonly [base: number, next: number, position: number, bytes: number, maxTimestamp: number];

export interface Segment {
  readonly id: string;
  readonly base: number;
  readonly state: Uint8Array;
  readonly entries: Entry[];
  epoch: number;
  end: number;
  sealed: boolean;
  gone: boolean;
  readonly taken: ({ readonly uid: string } & IngestResult) | undefined;
}

import type { Frame, Members } from './frame.ts';

/** State that a member must persist before it sends any message that depends on it. */
export interface HardState {
  readonly term: number;
  /** The member voted for in this term; 0 if none. */
  readonly vote: number;
  readonly commit: number;
}

/** The core's synchronous view of the log. It may be read at any time. */
export interface LogView {
  /** Index of the first available entry; `last() + 1` if the log is empty. */
  first(): number;
  last(): number;
  /** Also available for `first() - 1`. Returns `cut` below that, and `missing` past the end. */
  term(index: number): number | 'cut' | 'missing';
  /** Entries in [from, to), up to `maxBytes` in total but at least one. */
  entries(from: number, to: number, maxBytes: number): readonly Frame[] | 'cut' | 'missing';
  /**
   * A snapshot of the current state and the current members. A new member rejects a snapshot that does not list it, so
   * an older one would be resent forever. `undefined` means retry later.
   */
  snapshot(): Snapshot | undefined;
}

export interface Snapshot {
  readonly index: number;
  readonly term: number;
  readonly members: Members;
  /** Passes through the core's memory, so for large state it should hold only what is needed to fetch that state. */
  readonly data: Uint8Array;
}

/**
 * The work to do, in this order: send the `early` messages; replace state and log with the snapshot; append the
 * entries; store the hard state; sync if `mustSync`; send the other messages; apply the committed entries; call
 * `advance()`.
 */
export interface Ready {
  readonly mustSync: boolean;
  readonly hardState: HardState | undefined;
  readonly snapshot: Snapshot | undefined;
  /** Entries to append. They replace any existing entries at or after the first one's index. */
  readonly entries: readonly Frame[];
  readonly messages: readonly Message[];
  /** Indexes of the first and the last entry to apply; they are in the log, or in `entries`. */
  readonly committed: readonly [first: number, last: number] | undefined;
  /** Results of `readIndex`. Each read can be served once `index` is applied. */
  readonly reads: readonly { readonly index: number; readonly context: Uint8Array }[];
}

export interface Message {
  readonly to: number;
  readonly bytes: Uint8Array;
  /** The message does not depend on unsynced state, so it may be sent before the sync. */
  readonly early: boolean;
  /** The message carries a snapshot. The sender must call `snapshotSent` later. */
  readonly isSnapshot: boolean;
}

export type ChangeKind = 'add' | 'learner' | 'remove';

export interface AppliedChange {
  /** The members after the change. */
  readonly members: Members;
  readonly kind: ChangeKind;
  readonly id: number;
  readonly context: Uint8Array;
}

export interface Status {
  readonly term: number;
  readonly commit: number;
  readonly applied: number;
  /** 0 when none is known. */
  readonly leader: number;
  readonly role: 'follower' | 'candidate' | 'leader';
  /** Leader only: each member's match index, including its own, and whether the member was recently active. */
  readonly progress: readonly { readonly id: number; readonly match: number; readonly isActive: boolean }[];
}

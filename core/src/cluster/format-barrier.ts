/**
 * Commits 12e6491 and 015ad3f6 read nothing at startup that they refuse and a633bc55 accepts, except the format of a
 * directory of local-file or the journal. These engines therefore keep that format raised while any feature is in use.
 */
export interface FormatBarrier {
  readonly isRaised: boolean;
  /** `raise` must not reject. @returns a function that removes the listener */
  onRaise(raise: () => Promise<void>): () => void;
}

/** What a node adds to the context of the engines in this repository. */
export interface FormatBarrierContext {
  readonly formatBarrier?: FormatBarrier;
}

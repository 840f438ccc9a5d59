/** Only the Raft algorithm. The caller provides the log, the network and the clock. */
export { Core, CoreFailed, type CoreWorld, ProposalDropped } from './core.ts';
export { type Entry, type Frame, frameOf, type Members, readFrame, splitFrames } from './frame.ts';
export type { AppliedChange, ChangeKind, HardState, LogView, Message, Ready, Snapshot, Status } from './types.ts';

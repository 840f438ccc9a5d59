/** The fields of etcd's Raft messages that a member reads or writes outside the core. */
import { Protobuf } from '../protobuf.ts';

const RAFT = new Protobuf({
  Message: {
    type: 'int32 1',
    term: 'int64 4',
    logTerm: 'int64 5',
    index: 'int64 6',
    entries: 'repeated bytes 7',
    commit: 'int64 8',
  },
  Entry: { term: 'int64 2', data: 'bytes 4' },
});

export const MESSAGE_TYPES = {
  append: 3,
  vote: 5,
  heartbeat: 8,
  timeoutNow: 14,
  preVote: 17,
  forgetLeader: 23,
} as const;

export interface RaftMessage {
  readonly type: number;
  readonly term: number;
  /** In an append, the entry before `entries`. In a vote request, the candidate's last entry. */
  readonly index: number;
  readonly logTerm: number;
  /** In a heartbeat, it is at most the last entry that the receiver has acknowledged. */
  readonly commit: number;
  readonly entries: readonly Buffer[];
}

/** @throws RangeError if the bytes are not a valid message */
export function decodeMessage(message: Uint8Array): RaftMessage {
  const bytes = Buffer.from(message.buffer, message.byteOffset, message.length);
  return RAFT.decode('Message', bytes) as unknown as RaftMessage; // the type matches the schema
}

export function decodeMessageEntry(entry: Buffer): { readonly term: number; readonly data: Buffer } {
  return RAFT.decode('Entry', entry) as { term: number; data: Buffer }; // the type matches the schema
}

export function isVoteRequest({ type }: RaftMessage): boolean {
  return type === MESSAGE_TYPES.vote || type === MESSAGE_TYPES.preVote;
}

/** A message that, when passed to `Core.step`, makes the core a follower without a leader in `term`. */
export function enterTerm(term: number): Uint8Array {
  return RAFT.encode('Message', {
    type: MESSAGE_TYPES.forgetLeader,
    term,
    logTerm: 0,
    index: 0,
    entries: [],
    commit: 0,
  });
}

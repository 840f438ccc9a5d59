/** The fields of etcd's Raft messages that a member reads or writes outside the core. */
import protobuf from 'protobufjs';
import { codecOf } from '../protobuf.ts';

const { root } = protobuf.parse(`
  syntax = "proto2";
  message Message {
    optional int32 type = 1;
    optional int64 term = 4;
    optional int64 log_term = 5;
    optional int64 index = 6;
    repeated bytes entries = 7;
    optional int64 commit = 8;
  }
  message Entry { optional int64 term = 2; optional bytes data = 4; }`);
const MESSAGE = codecOf<RaftMessage>(root.lookupType('Message'));
const ENTRY = codecOf<MessageEntry>(root.lookupType('Entry'));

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

interface MessageEntry {
  readonly term: number;
  readonly data: Buffer;
}

/** @throws if the bytes are not a valid message */
export function decodeMessage(message: Uint8Array): RaftMessage {
  return MESSAGE.decode(Buffer.from(message.buffer, message.byteOffset, message.length));
}

export function decodeMessageEntry(entry: Buffer): MessageEntry {
  return ENTRY.decode(entry);
}

export function isVoteRequest({ type }: RaftMessage): boolean {
  return type === MESSAGE_TYPES.vote || type === MESSAGE_TYPES.preVote;
}

/** A message that, when passed to `Core.step`, makes the core a follower without a leader in `term`. */
export function enterTerm(term: number): Uint8Array {
  return MESSAGE.encode({
    type: MESSAGE_TYPES.forgetLeader,
    term,
    logTerm: 0,
    index: 0,
    entries: [],
    commit: 0,
  });
}

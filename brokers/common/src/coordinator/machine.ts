/**
 * State that a broker has promised to remember, as rules: a machine turns a command into records, and the records are the state. One machine works on one shard of
 * an internal topic; the coordinator does the I/O for all of them. Nothing here knows a clock, chance or a socket, so every rule runs in a test without them.
 */

import type { RecordHeader, RecordToWrite, RobustError, Shard } from '@robustmq/core';

/** One record of the shard: the newest of each key is the state. */
export interface StateRecord {
  /** A letter and the parts, joined by U+0000. Not `p`, which the coordinator keeps for its notes. */
  readonly key: string;
  /** `null` deletes. */
  readonly value: Uint8Array | null;
  readonly headers?: readonly RecordHeader[];
  /** Known in a replay only. */
  readonly offset?: number;
}

export interface Step<Out> {
  /** Applied at once, and appended as one atomic batch: 1 MiB at most, keys and some 24 bytes a record included. */
  readonly records: readonly StateRecord[];
  /** The records may exceed that limit. They are then appended in several batches, and a crash may keep only the first ones. */
  readonly isDivisible?: boolean;
  /** Answers, and to whom they go: delivered when the records, and all before them, are durable. */
  readonly out: readonly Out[];
  /** Messages for users' topics, and a change of state that is stored with them. `records` and `out` beside it do not wait for it. */
  readonly publish?: Publication<Out>;
}

/**
 * Messages and a change of state: both are stored or neither, whatever fails. Of several, the one that was asked for first is stored first. One of the two methods is
 * called later on, when other commands may have changed the state; `refused` also when the state is given up, and then its answers tell their receivers that.
 */
export interface Publication<Out> {
  readonly messages: readonly Publish[];
  /** The messages are in their shards, where readers see them as soon as the records of this step are durable: 16 KiB of them at most. */
  published(nowMs: number): Step<Out>;
  /** None of the messages is stored: a topic is gone or takes no such message, or there was no room for 10 s. */
  refused(error: RobustError, nowMs: number): Step<Out>;
}

export interface Publish {
  readonly shard: Shard;
  readonly record: RecordToWrite;
}

export interface Machine<State, Command, Out> {
  /** Others append to its log, too, also in transactions: of those a replay gives what is committed and stable, and the machine hears of the rest by commands. */
  readonly isShared?: boolean;
  create(): State;
  /** The only code that changes what is stored; a replay runs the same. */
  apply(state: State, record: StateRecord): void;
  /** May change what is not stored (who waits, when a heartbeat is due): that is lost with the owner, and must be harmless to lose. */
  handle(state: State, command: Command, nowMs: number): Step<Out>;
  /** When `tick` is wanted next; Infinity: not before another command. */
  due(state: State): number;
  /** What does not fit into one step stays due: this is called again in a moment. */
  tick(state: State, nowMs: number): Step<Out>;
  /** The shard has been read to its end, and this node answers for it from now on: time-outs begin anew. `end`: its last stable offset, as replayed. */
  loaded?(state: State, nowMs: number, log: { readonly shard: number; readonly end: number }): void;
  /** Answers that are still owed when the state is given up: whoever waits for them is told that the coordinator is gone. */
  owed(state: State): readonly Out[];
}

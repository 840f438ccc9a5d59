/**
 * A state machine for a broker's durable state: it turns commands into records, and the records are the state. Each
 * machine works on one shard of an internal topic, and the coordinator does the I/O for all of them. Machines use no
 * clock, randomness or sockets, so they are easy to test in isolation.
 */

import type { RecordHeader, RecordToWrite, RobustError, Shard } from '@robustmq/core';

/** One record of the shard. The latest record of each key is the state. */
export interface StateRecord {
  /**
   * A type letter and the key parts, joined by U+0000. The letter `p` is reserved for the coordinator's own records
   * (see target-notes.ts).
   */
  readonly key: string;
  /** `null` deletes the key. */
  readonly value: Uint8Array | null;
  readonly headers?: readonly RecordHeader[];
  /** Set only during replay. */
  readonly offset?: number;
}

export interface Step<Out> {
  /**
   * Applied immediately, and appended as one atomic batch of at most 1 MiB, including keys and about 24 bytes per
   * record.
   */
  readonly records: readonly StateRecord[];
  /**
   * If set, the records may exceed the 1 MiB limit. They are then appended in several batches, and a crash may keep
   * only the first ones.
   */
  readonly isDivisible?: boolean;
  /** Replies with their recipients. Delivered when these records and all earlier ones are durable. */
  readonly out: readonly Out[];
  /**
   * Messages for user topics, and a state change that is stored with them. This step's `records` and `out` do not wait
   * for it.
   */
  readonly publish?: Publication<Out>;
}

/**
 * Messages and a state change that are stored atomically. Each shard gets its publications in the order requested.
 * Either `published` or `refused` is called later, when other commands may have changed the state. `refused` is also
 * called when the state is discarded, and its replies are then delivered as failures.
 */
export interface Publication<Out> {
  readonly messages: readonly Publish[];
  /**
   * The messages are in their shards, and become visible when the returned step's records are durable. Those records
   * are limited to 16 KiB.
   */
  published(nowMs: number): Step<Out>;
  /** None of the messages was stored: a topic was deleted, rejected a message, or had no capacity for 10 s. */
  refused(error: RobustError, nowMs: number): Step<Out>;
}

export interface Publish {
  readonly shard: Shard;
  readonly record: RecordToWrite;
}

export interface Machine<State, Command, Out> {
  /**
   * Other writers also append to the log, possibly in transactions. A replay includes their committed, stable records;
   * the machine receives the rest as commands.
   */
  readonly isShared?: boolean;
  /**
   * The shards that a command may publish to. With this method, too many waiting publications hold up only the commands
   * that publish to the same engine instances. Without it, they hold up all commands and ticks.
   */
  targetsOf?(command: Command): readonly Shard[];
  create(): State;
  /** The only method that changes stored state. Replay uses it too. */
  apply(state: State, record: StateRecord): void;
  /**
   * May change transient state, such as waiters and heartbeat deadlines. That state is lost when the owner changes,
   * which must be harmless.
   */
  handle(state: State, command: Command, nowMs: number): Step<Out>;
  /** When to call `tick` next. Infinity: not before the next command. */
  due(state: State): number;
  /** Work that does not fit in one step stays due, and this is called again shortly. */
  tick(state: State, nowMs: number): Step<Out>;
  /**
   * Called when the shard is fully loaded and this node starts to serve it. Timeouts restart here. `end` is the last
   * stable offset of the replay.
   */
  loaded?(state: State, nowMs: number, log: { readonly shard: number; readonly end: number }): void;
  /** Replies still pending when the state is discarded. Their recipients get an error that the coordinator is gone. */
  owed(state: State): readonly Out[];
}

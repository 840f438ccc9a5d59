/** The commands of the session state machine, and their responses. */

import type { Publish, Reply } from '@robustmq/broker-common/internal/state';
import type { Principal, RobustError, SessionDetails, SessionInfo, SessionQuery } from '@robustmq/core';
import type { Positions, StoredFilter, StoredFlight, StoredShardOffset, StoredWill } from './records.ts';

export interface Command {
  readonly client: string;
  /**
   * The id of the connection that sends the command. If a client has two connections, the later one wins and the
   * other's commands are refused.
   */
  readonly connection: string;
}

export interface ConnectCommand extends Command {
  readonly type: 'connect';
  readonly cleanStart: boolean;
  readonly expiry: number;
  readonly will: StoredWill | undefined;
  /** The connecting user; `null` for an anonymous client. */
  readonly user: string | null;
  /** Its rights must cover another user's session. Operators and bridges omit it. */
  readonly principal?: Principal | undefined;
  /** See {@link StoredSession.isReadmitted}. */
  readonly isReadmitted?: boolean;
  /**
   * In a cluster: take over the client id even if another connection holds it. Set once that connection has been given
   * time to leave.
   */
  readonly isForced?: boolean;
  /**
   * Set if the client is admitted without waiting for the response to this command. The will of its previous connection
   * could then be stored after its new messages.
   */
  readonly isIn?: boolean;
  /**
   * Used with `isIn`. The client's packets are held back until this wall time, so a will published by then still
   * precedes them.
   */
  readonly waitsUntil?: number;
  /** On a single node: store the session for the sake of its will, although it ends with its connection. */
  readonly keepsWill?: true;
  readonly to: Reply<ConnectAnswer>;
}

export interface ConnectAnswer {
  /** The session as the client left it. */
  readonly found: ResumedSession | undefined;
  /** False if this session ends with its connection, and has no records. */
  readonly isStored: boolean;
  /** In a cluster: nothing was done, because the named connection holds the client id and must leave first. */
  readonly heldBy?: string;
  /** Nothing was done, because the user may not take the client id from the user who has it. */
  readonly isRefused?: true;
}

export interface ResumedSession extends Positions {
  readonly filters: readonly StoredFilter[];
  readonly received: readonly number[];
  readonly flights: readonly { readonly packetId: number; readonly flight: StoredFlight }[];
  /** QoS 2 messages below these positions were already sent. */
  readonly done: readonly StoredShardOffset[];
}

export interface LeaveCommand extends Command, Positions {
  readonly type: 'leave';
  readonly expiry: number;
  readonly hasWill: boolean;
  readonly to: Reply<void>;
}

export interface SubscribeCommand extends Command, Positions {
  readonly type: 'subscribe';
  readonly add: readonly StoredFilter[];
  readonly remove: readonly string[];
  readonly to: Reply<void>;
}

/** A QoS 2 message from the client, stored together with its packet id. */
export interface ReceiveCommand extends Command {
  readonly type: 'receive';
  readonly packetId: number;
  readonly message: Publish;
  /** For the AMQP queues that the message is routed to. */
  readonly copies?: readonly Publish[];
  readonly to: Reply<RobustError | undefined>;
}

export type ChangeCommand = Command & { readonly to: Reply<void> } & (
    | ({ readonly type: 'stand' } & Positions)
    | { readonly type: 'sending'; readonly packetId: number; readonly flight: StoredFlight }
    | { readonly type: 'done' | 'forgotten' | 'released'; readonly packetId: number }
  );

/** Publishes a due will and deletes its row, in one transaction. */
export interface WillCommand {
  readonly type: 'will';
  /** See {@link DueWill.id}. */
  readonly id: string;
  /** If undefined, the row is only deleted. */
  readonly message: Publish | undefined;
  /** For AMQP queues. */
  readonly copies?: readonly Publish[] | undefined;
  /** Receives the error if the will was not stored. After a retryable one, or with copies, the row remains. */
  readonly to: Reply<RobustError | undefined>;
}

/** Tells the state machine that users may have been deleted. */
export interface UsersCommand {
  readonly type: 'users';
}

/**
 * Lists the live brokers of the cluster. Clients that were connected to any other broker are marked as disconnected.
 */
export interface LiveGatewaysCommand {
  readonly type: 'living';
  readonly gateways: ReadonlySet<string>;
  /** Nodes whose brokers are unknown. Their clients are left unchanged. */
  readonly silent: ReadonlySet<number>;
}

export interface ListCommand extends SessionQuery {
  readonly type: 'list';
  readonly to: Reply<readonly SessionInfo[]>;
}

export interface NamesCommand {
  readonly type: 'names';
  readonly names: ReadonlySet<string>;
  readonly to: Reply<readonly string[]>;
}

export interface DescribeCommand {
  readonly type: 'describe';
  readonly client: string;
  readonly to: Reply<SessionDetails | undefined>;
}

/** Answered once the shard's state is loaded and stored. */
export interface SyncCommand {
  readonly type: 'sync';
  readonly to: Reply<void>;
}

/** Ends sessions as if they had expired, except those whose client has connected since it went `away`. */
export interface EndCommand {
  readonly type: 'end';
  readonly sessions: readonly { readonly client: string; readonly away: number }[];
  /** Receives how many have ended. */
  readonly to: Reply<number>;
}

/** The commands that connections send. */
export type ClientCommand = ConnectCommand | LeaveCommand | SubscribeCommand | ReceiveCommand | ChangeCommand;
export type SessionCommand =
  | ClientCommand
  | WillCommand
  | UsersCommand
  | LiveGatewaysCommand
  | ListCommand
  | NamesCommand
  | DescribeCommand
  | SyncCommand
  | EndCommand;

export interface DueWill {
  readonly client: string;
  readonly will: StoredWill;
  /** The key of its row. */
  readonly id: string;
}

/** A session that has ended, with its subscriptions to shared groups. */
export interface EndedSession {
  readonly client: string;
  readonly shared: readonly StoredFilter[];
}

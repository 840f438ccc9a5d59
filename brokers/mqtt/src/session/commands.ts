/** What the machine of sessions is told, and what it answers. */
import type { Publish, Reply } from '@robustmq/broker-common';
import type { RobustError, SessionInfo, SessionQuery } from '@robustmq/core';
import type { Standing, StoredFilter, StoredFlight, StoredPlace, StoredWill } from './records.ts';

export interface Command {
  readonly client: string;
  /** Of two connections of a client the later one counts: the other's commands are refused. */
  readonly connection: string;
}

export interface ConnectCommand extends Command {
  readonly type: 'connect';
  readonly cleanStart: boolean;
  readonly expiry: number;
  readonly will: StoredWill | undefined;
  /** Who connects; `null` for an anonymous client. A node of an earlier release does not say. */
  readonly user?: string | null;
  /** As in the stored session. */
  readonly isReadmitted?: boolean;
  /** In a cluster: another connection that has the client has had time to go. */
  readonly isForced?: boolean;
  /** The client did not wait for the answer: a will of its last connection might come behind what it says now. */
  readonly isIn?: boolean;
  /** With `isIn`: until this wall time the client's packets are held back, so a will still comes before them. */
  readonly waitsUntil?: number;
  readonly to: Reply<ConnectAnswer>;
}

export interface ConnectAnswer {
  /** The session as the client left it. */
  readonly found: LeftSession | undefined;
  /** False: this session ends with its connection, and has no records. */
  readonly isStored: boolean;
  /** In a cluster: nothing was done, since this connection has the client and is to go first. */
  readonly heldBy?: string;
}

export interface LeftSession extends Standing {
  readonly filters: readonly StoredFilter[];
  readonly received: readonly number[];
  readonly flights: readonly { readonly packetId: number; readonly flight: StoredFlight }[];
  /** Messages of QoS 2 below these were sent. */
  readonly done: readonly StoredPlace[];
}

export interface LeaveCommand extends Command, Standing {
  readonly type: 'leave';
  readonly expiry: number;
  readonly hasWill: boolean;
  readonly to: Reply<void>;
}

export interface SubscribeCommand extends Command, Standing {
  readonly type: 'subscribe';
  readonly add: readonly StoredFilter[];
  readonly remove: readonly string[];
  readonly to: Reply<void>;
}

/** A message of QoS 2 from the client: stored together with its packet id. */
export interface ReceiveCommand extends Command {
  readonly type: 'receive';
  readonly packetId: number;
  readonly message: Publish;
  readonly to: Reply<RobustError | undefined>;
}

export type ChangeCommand = Command & { readonly to: Reply<void> } & (
    | ({ readonly type: 'stand' } & Standing)
    | { readonly type: 'sending'; readonly packetId: number; readonly flight: StoredFlight }
    | { readonly type: 'done' | 'forgotten' | 'released'; readonly packetId: number }
  );

/** Publishes a due will and deletes its row, in one transaction. */
export interface WillCommand {
  readonly type: 'will';
  /** See {@link DueWill.id}. */
  readonly id: string;
  /** Undefined: the row is only deleted. */
  readonly message: Publish | undefined;
  /** Is told why the will was not stored. */
  readonly to: Reply<RobustError | undefined>;
}

/** Users may have been deleted. */
export interface UsersCommand {
  readonly type: 'users';
}

/** The brokers of the cluster that live: whoever was connected to another one is away. */
export interface LivingCommand {
  readonly type: 'living';
  readonly gateways: ReadonlySet<string>;
  /** Nodes whose brokers are not known: nothing is said of them. */
  readonly silent: ReadonlySet<number>;
}

export interface ListCommand extends SessionQuery {
  readonly type: 'list';
  readonly to: Reply<readonly SessionInfo[]>;
}

/** What connections say. */
export type ClientCommand = ConnectCommand | LeaveCommand | SubscribeCommand | ReceiveCommand | ChangeCommand;
export type SessionCommand = ClientCommand | WillCommand | UsersCommand | LivingCommand | ListCommand;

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

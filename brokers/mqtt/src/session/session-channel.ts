import type { Reply } from '@robustmq/broker-common/internal/state';
import type { ClientCommand, ConnectAnswer, ConnectCommand } from './commands.ts';
import type { Positions, StoredShardOffset } from './records.ts';

/** Carries a connection's commands to the state machine that holds its session. */
export interface SessionChannel {
  /** The connection id. */
  readonly connection: string;
  /** For a clean session: whether the owner has stored it, with its will. */
  isStored?(): boolean;
  /** In a cluster the command waits until an owner accepts it. @throws as {@link Coordinator.run} on a single node */
  run(command: ClientCommand): void;
  /** The connection has ended, but leaves later. If it does not have its client id yet, it must not take it. */
  abandon?(): void;
}

/**
 * Called when the client has connected through another node. If `hasWill` is true, the will is published, as when a
 * connection breaks. Otherwise the client is already active on the new connection, and its will would come too late.
 */
export type TakeoverCallback = (hasWill: boolean, cause?: TakeoverCause) => void;

/** The new connection resumes the session (`takenover`) or starts clean (`discarded`), or an operator deletes it. */
export type TakeoverCause = 'takenover' | 'discarded' | 'kicked';

export type ConnectRequest = Pick<
  ConnectCommand,
  'client' | 'cleanStart' | 'expiry' | 'will' | 'user' | 'principal' | 'isReadmitted'
>;

export interface OpenedSession extends ConnectAnswer {
  readonly way: SessionChannel;
  /** The CONNECT can be answered now, but later packets must wait for this. Never rejects. */
  readonly confirmed?: Promise<unknown>;
  /** Set with `confirmed`, and may take longer: the owner's {@link ConnectAnswer.isRefused}. Never rejects. */
  readonly refused?: Promise<boolean>;
}

/** A reply target that ignores the outcome. */
export const IGNORE_REPLY: Reply<void> = { answered: () => {}, failed: () => {} };

/** A persistent session whose client is connected to this node, as retention sees it. */
export interface ConnectedReader {
  currentPositions(): Positions;
  /** Where the messages are that were sent to the client, and may have to be sent again. */
  unacknowledged(): StoredShardOffset[];
  /** Ends the session, because a message that it is owed is being deleted. */
  overtaken(): void;
}

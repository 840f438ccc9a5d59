import type { Reply } from '@robustmq/broker-common/internal/state';
import type { Principal } from '@robustmq/core';
import type { ConnectAnswer, EndedSession } from './commands.ts';
import type { WillCallbacks } from './due-wills.ts';
import type { Holder } from './holder.ts';

export interface SessionCallbacks extends WillCallbacks {
  /** Notified when a session with shared subscriptions ends. */
  readonly ended: Reply<EndedSession>;
  /**
   * Set in a cluster. Called after loading sessions whose clients may be connected elsewhere. `SessionHost` then sends
   * the `living` command, which lists the live brokers.
   */
  readonly restored?: (() => void) | undefined;
  /** Delays the response to a CONNECT until the client's will is published and its old session has left its groups. */
  afterCleanup(client: string, to: Reply<ConnectAnswer>, principal: Principal | undefined): Reply<ConnectAnswer>;
  mayReplace(newcomer: Principal, holder: Holder): boolean;
  /** On a single node: whether this process made the connection, which will then report its own end. */
  isOwnConnection?(connection: string): boolean;
  isDeleted(user: string): boolean;
}

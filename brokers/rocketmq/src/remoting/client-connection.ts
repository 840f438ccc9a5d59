import type { Peer } from '@robustmq/broker-common/internal/net';
import type { Services } from '../frontend.ts';
import type { PullTurns } from '../pull-turns.ts';
import type { Commits } from './commits.ts';
import type { Fields } from './frame.ts';
import type { StoreHost } from './stored.ts';

/** The part of a connection that is needed to send requests to its client and to act on the client's behalf. */
export interface ClientConnection extends Pick<Services, 'ctx' | 'model'> {
  readonly peer: Peer;
  readonly storeHost: StoreHost;
  readonly commits: Commits;
  readonly turns: PullTurns;
  /** Whether the client has too much unread output. */
  readonly isBehind: boolean;
  /** Sends a one-way request to the client. */
  sendOneWay(code: number, fields: Fields, body?: Uint8Array): void;
}

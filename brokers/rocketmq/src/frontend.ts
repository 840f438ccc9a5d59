/** The interfaces between the broker and its two protocol frontends. */
import type { Duplex } from 'node:stream';
import type { ClientLog, Peer } from '@robustmq/broker-common/internal/net';
import type { BrokerContext, ConnectedClients } from '@robustmq/core';
import type { Model } from './model/port.ts';
import type { ResponsePool } from './response-pool.ts';
import type { RocketSettings } from './settings.ts';

export interface Services {
  readonly ctx: BrokerContext<RocketSettings>;
  readonly model: Model;
  readonly responses: ResponsePool;
}

export interface Frontend extends ConnectedClients {
  /**
   * Takes a connection after TLS and the PROXY header are handled. The broker counts it, and destroys it at shutdown if
   * it is still open.
   */
  accept(stream: Duplex, peer: Peer, log: ClientLog): void;
  /** Ends long polls and resolves when in-flight requests are answered. The broker waits a few seconds at most. */
  drain(): Promise<void>;
  close(): Promise<void>;
}

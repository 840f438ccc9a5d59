import type { DeadlineSweep, TickBudget } from '@robustmq/broker-common/internal/net';
import type { Clock, ConnectedClient, Counter, Logger, Login, Principal, QuotaMeter, Random } from '@robustmq/core';
import type { MemoryShare } from '@robustmq/core/internal/runtime';
import type { ConnectionDetails } from './model/connection-details.ts';
import type { VirtualHosts } from './model/port.ts';
import type { AmqpSettings } from './settings.ts';

/** The broker services available to connections of both versions. */
export interface AmqpServices {
  readonly settings: AmqpSettings;
  readonly hosts: VirtualHosts;
  readonly clusterId: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly memory: MemoryShare;
  /**
   * Messages in the open transactions of all connections. Separate from `memory`, because clients can hold them
   * indefinitely.
   */
  readonly uncommitted: MemoryShare;
  /** The incomplete messages of all AMQP 1.0 connections. */
  readonly partlyReceived: { bytes: number };
  readonly sweep: DeadlineSweep;
  /** Limits the received bytes processed per event loop iteration. */
  readonly reading: TickBudget;
  readonly traffic: { readonly messages: TrafficCounters; readonly bytes: TrafficCounters };
  /**
   * Without user and password, the client is identified by its certificate or is anonymous. Undefined if the login is
   * refused.
   */
  identify(login: Login): Promise<Principal | undefined>;
  isValid(principal: Principal): boolean;
  meter(principal: Principal, clientId: string): QuotaMeter;
  /** Call this when both the socket and the session are closed. */
  closed(connection: ClientConnection): void;
}

export interface TrafficCounters {
  readonly received: Counter;
  readonly sent: Counter;
}

/** The interface that connections of both versions implement for the broker. */
export interface ClientConnection {
  /** Undefined until the client has logged in. */
  describe(): ConnectedClient | undefined;
  /** Undefined until the client has opened a virtual host. */
  inspect(): ConnectionDetails | undefined;
  /** Rechecks permissions after users or rules have changed. */
  checkRights(): void;
  /** Stops accepting messages. Resolves when those already received are answered. */
  hold(): Promise<void>;
  /** Sends the client the reason and closes the connection. */
  kick(why: string): void;
  /**
   * Closes immediately, without notifying the client. Resolves when its deliveries are requeued and its session is
   * closed.
   */
  destroy(): Promise<void>;
}

/** What the management API shows of a connection, for both protocol versions. */
import type { FieldTable } from './message.ts';

export interface ConnectionDetails {
  readonly protocol: 'AMQP 0-9-1' | 'AMQP 1.0';
  readonly vhost: string;
  /** The address of the listener, as advertised to this client. */
  readonly endpoint: { readonly host: string; readonly port: number };
  readonly properties?: FieldTable;
  readonly heartbeatSeconds?: number;
  /** Whether its publishers are waiting for storage. */
  readonly isBlocked?: boolean;
  readonly channels: readonly ChannelDetails[];
}

/** A channel, or an AMQP 1.0 session. */
export interface ChannelDetails {
  readonly number: number;
  readonly consumers: readonly ConsumerDetails[];
  /** Absent for a session. */
  readonly settings?: {
    readonly isConfirmMode: boolean;
    readonly isTransactional: boolean;
    readonly prefetch: number;
    readonly globalPrefetch: number;
    readonly unacknowledged: number;
  };
}

export interface ConsumerDetails {
  readonly tag: string;
  readonly queue: string;
  readonly noAck: boolean;
  readonly exclusive: boolean;
  /** For an AMQP 1.0 link, its remaining credit. */
  readonly prefetch: number;
  readonly arguments: FieldTable;
}

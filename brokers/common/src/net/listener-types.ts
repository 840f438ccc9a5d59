import type { Duplex } from 'node:stream';
import type { Clock, Listener, Logger, Metrics } from '@robustmq/core';
import type { Address } from './endpoint.ts';
import type { ListenerSettings } from './listener-settings.ts';

/** The total timeout for the handshakes that precede the broker's protocol: PROXY, TLS, WebSocket or QUIC. */
export const HANDSHAKE_TIMEOUT_MS = 10_000;

/** The client's end of a connection. */
export interface Peer extends Address {
  /** Each write to its stream is one WebSocket message. */
  readonly isWebSocket?: boolean;
  /** Absent for plain TCP. `ws` is WebSocket, and `wss` is WebSocket over TLS. */
  readonly transport?: 'tls' | 'ws' | 'wss' | 'quic';
  /** The address to advertise to this client, for protocols that do so. */
  readonly endpoint: Address;
  /** The address that the client connected to. Absent for QUIC. */
  readonly localHost?: string;
  /** The setting name of the port that the client connected to. It is the same on other nodes. */
  readonly listener: string;
  /** The name in the client's certificate. */
  readonly certificate?: string;
  /** The client is a web page of another site. */
  readonly isCrossSite?: true;
}

export interface ListenersOptions {
  readonly protocol: string;
  /** The prefix of the broker's settings: `brokers.mqtt`. */
  readonly setting: string;
  readonly settings: {
    readonly host: string;
    readonly port: number;
    readonly advertised?: string;
    readonly listeners?: readonly ListenerSettings[];
  };
  /** WebSocket subprotocol names, in order of preference. */
  readonly subprotocols?: readonly string[];
  /** Passes on the bytes of WebSocket text messages, unvalidated. By default, they close the connection. */
  readonly acceptsText?: boolean;
  /** The ALPN protocol name, for clients that require one. */
  readonly alpn?: string;
  /** The ALPN protocol name over QUIC. Without it, a listener with `quic` is refused. */
  readonly quicAlpn?: string;
  /** Maximum packet size of the protocol inside WebSocket or QUIC. */
  readonly maxPacketBytes?: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Keeps TLS on the event loop, for a protocol whose library reads a `Socket` itself. */
  readonly needsSocket?: true;
  /** The stream is a `Socket` or a `ThreadSocket`, unless the listener uses WebSocket or QUIC. */
  readonly connection: (stream: Duplex, peer: Peer) => void;
}

export interface OpenListener extends Listener {
  /** Stops accepting connections. Open ones are unaffected. */
  stop(): void;
  /** Releases a port that open connections share, as in QUIC. Call it after closing them. */
  close?(): Promise<void>;
}

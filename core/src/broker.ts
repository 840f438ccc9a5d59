/**
 * The contract between the node and a protocol broker. A broker is a plug-in that opens listeners and serves clients.
 * It accesses topics and shards through {@link StorageAdapter} and never imports an engine.
 */
import type { AccessControl, Authenticator, Authorizer, Principal, Resource } from './access.ts';
import type { StorageAdapter } from './adapter.ts';
import type { DelayedDelivery } from './delayed-delivery.ts';
import type { MemoryShare } from './memory.ts';
import type { Meta } from './meta/port.ts';
import type { JsonSchema } from './plugin/schema.ts';
import type { QueueSource } from './queue-source.ts';
import type { SchemaCheck } from './schema-check.ts';
import type { Clock, Logger, Metrics, Random } from './world.ts';

export type { Authorizer, Operation, Principal, Resource } from './access.ts';

export const BROKER_API_VERSION = 0.1;

export interface BrokerDefinition<Config = unknown> {
  /** `mqtt` for the package `@robustmq/broker-mqtt` or `robust-broker-mqtt`. */
  readonly name: string;
  readonly apiVersion: number;
  readonly version: string;
  readonly configSchema: JsonSchema;
  /**
   * Set this if the broker calls `authorizer.changed` after each change. Otherwise the audit log records every
   * successful `authorize` call for a change, whether or not the change was then made.
   */
  readonly reportsChanges?: boolean;
  /**
   * Validates what `configSchema` cannot express. It must not contact other services, because the `check` command also
   * calls it.
   * @throws a RobustError that says how to fix the settings
   */
  checkConfig?(config: Config): void;
  open(ctx: BrokerContext<Config>): Promise<Broker>;
}

export function defineBroker<Config>(definition: BrokerDefinition<Config>): BrokerDefinition<Config> {
  return definition;
}

export interface BrokerContext<Config = unknown> {
  /** The broker's name in the config: the prefix of its settings in messages (`brokers.mqtt.port`). */
  readonly instance: string;
  readonly config: Config;
  readonly storage: StorageAdapter;
  readonly node: { readonly id: number; readonly clusterId: string };
  /** Calls between this broker and its counterparts on other nodes. Absent on a standalone node. */
  readonly nodes?: Nodes;
  /** This broker's private part of the cluster's metadata, shared by all nodes and included in snapshots. */
  readonly meta?: Meta;
  /**
   * Describes the nodes that replicate the cluster's metadata. Absent if the metadata is stored in etcd.
   * @throws META_UNAVAILABLE, NODE_DOWN or TIMEOUT while there is no leader that answers
   */
  readonly quorum?: () => Promise<MetaQuorum>;
  readonly authorizer: Authorizer;
  /** If absent, all clients are anonymous. */
  readonly authenticator?: Authenticator;
  readonly accessControl?: AccessControl;
  /** Call it before storing a client's records: `await ctx.schemas?.check(topic, [record], principal)`. */
  readonly schemas?: SchemaCheck;
  /** Delayed delivery. If absent, the broker does not delay messages. */
  readonly later?: DelayedDelivery;
  /** This node's memory budget for requests between the socket and the engine, shared by all brokers. */
  readonly memory: MemoryShare;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Aborted when the node stops without a graceful shutdown. */
  readonly signal: AbortSignal;
}

/** The state of Meta's Raft group. A standalone node is a group of one, in term 0. */
export interface MetaQuorum {
  readonly leader: number;
  readonly term: number;
  /** The index of the last committed entry. */
  readonly commit: number;
  readonly members: readonly MetaQuorumMember[];
}

export interface MetaQuorumMember {
  /** The node id. */
  readonly id: number;
  readonly isVoter: boolean;
  readonly address?: { readonly host: string; readonly port: number };
  /** The index of the last committed entry that the member has stored, if known. */
  readonly replicated?: number;
  /** Whether the member has recently responded to the leader, if known. */
  readonly isActive?: boolean;
}

/** Remote calls between brokers on different nodes. Use `StorageAdapter.ownerOf` to find the node that owns a shard. */
export interface Nodes {
  /**
   * Calls a service on another node or on this one. An error thrown by the handler is rethrown here; anything other
   * than a storage error arrives as IO_ERROR.
   * @throws NODE_DOWN: the call was not executed; TIMEOUT, ABORTED with outcome `unknown`: it may have been executed;
   * NOT_SUPPORTED: the node has no such service
   */
  call(node: number, service: string, request: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
  /**
   * Like `call` with the concatenation of `parts`, but without copying them. They must stay unchanged until the call
   * has succeeded. After a failure they may still be in a socket's queue, so their memory must not be reused.
   */
  callWithParts?(
    node: number,
    service: string,
    parts: readonly Uint8Array[],
    options?: CallOptions,
  ): Promise<Uint8Array>;
  /**
   * Registers the handler for a service; `from` is the calling node. A name can be registered only once, so prefix it
   * with the broker's name (`mqtt.takeover`).
   * @returns a function that unregisters the handler
   */
  serve(service: string, handler: (request: Uint8Array, from: number) => Promise<Uint8Array>): () => void;
  /**
   * Like `serve`, but the request's memory is reused once the handler has resolved. Neither the handler nor its
   * response may refer to the request afterwards.
   */
  serveBorrowed?(service: string, handler: (request: Uint8Array, from: number) => Promise<Uint8Array>): () => void;
}

export interface CallOptions {
  /** 10 s by default. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /**
   * The engine instance that the request waits for. It gets its own connection, so that requests to a store that hangs
   * use up no other request's credit.
   */
  readonly instance?: string;
}

export interface Broker {
  /** The bound listeners. `port` is the actual port, even if the configuration says 0. */
  listeners(): readonly Listener[];
  /**
   * Stops accepting connections, lets in-flight work finish, and asks clients to disconnect if the protocol supports
   * that.
   */
  drain(): Promise<void>;
  /** Closes every connection, timer and listener. Idempotent. */
  close(): Promise<void>;
  /** The connected clients, for the Admin API and the command line. */
  readonly clients?: ConnectedClients;
  /** For a protocol with consumer groups. Used by the Admin API and the command line. */
  readonly groups?: ConsumerGroups;
  /** For a protocol with queues of its own. Used by the metrics, the Admin API and the command line. */
  readonly queues?: QueueSource;
  /** For a protocol with retained messages. Used by the Admin API and the command line. */
  readonly retained?: RetainedStore;
  /**
   * HTTP endpoints that the protocol's tools use. They are served on the admin port and listed in its OpenAPI document.
   * A built-in route that a later release adds does not hide them; see docs/plug-in-names.md.
   */
  readonly routes?: readonly HttpRoute[];
  /** Shown by `status`, `/readyz` and the dashboard. Called for each such request, so it must be fast and not throw. */
  statusWarnings?(): readonly BrokerWarning[];
}

export interface BrokerWarning {
  readonly code: string;
  readonly where: string;
  readonly detail: string;
}

export interface HttpRoute {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** Relative to `/api/`. `{name}` matches one path segment. */
  readonly path: string;
  readonly summary: string;
  /** The client is already authenticated. The handler must check its permissions. */
  handle(request: HttpRequest): Promise<HttpResponse>;
}

export interface HttpRequest {
  readonly principal: Principal;
  readonly params: Readonly<Record<string, string>>;
  readonly query: Readonly<Record<string, string>>;
  /** By lower-case name, without `authorization`, `proxy-authorization` and `cookie`. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Parsed JSON; undefined without a body. */
  readonly body: unknown;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** Sent as JSON. */
  readonly body?: object;
}

/** @deprecated Use {@link HttpResponse}. */
export type HttpAnswer = HttpResponse;

export interface ConnectedClients {
  list(): Iterable<ConnectedClient>;
  /** Closes all connections with this client id. @returns how many were closed */
  disconnect(clientId: string): number;
  /** The persistent sessions that this node is responsible for. */
  sessions?(query: SessionQuery): Promise<readonly SessionInfo[]>;
  /** Resolves to undefined if there is no such session, or if another node is responsible for it. */
  session?(clientId: string): Promise<SessionDetails | undefined>;
  /**
   * Ends a persistent session that this node is responsible for, and disconnects its client on any node.
   * @returns false if {@link session} finds none, or if the broker needs the session itself
   */
  deleteSession?(clientId: string): Promise<boolean>;
  /** This node's bridges to other brokers. */
  bridges?(): readonly BridgeInfo[];
}

/** A bridge to another broker, as one node sees it. Only the node that runs it reports the counts. */
export interface BridgeInfo {
  readonly name: string;
  /**
   * `standby`: the node has the bridge in its configuration and does not run it. `removed`: no live node has it, but
   * its position is still stored.
   */
  readonly state: 'connected' | 'disconnected' | 'standby' | 'removed';
  /** It passes nothing on in a direction that has messages. */
  readonly isStalled?: boolean;
  /** `host:port` of the other broker. */
  readonly address?: string;
  /** Differs between nodes whose settings for the bridge differ. Secrets do not affect it. */
  readonly settingsHash?: string;
  /** When the state began, as wall time in ms. */
  readonly since?: number;
  /** Offsets that it has yet to read and send. */
  readonly lag?: number;
  /** Messages since the node started. */
  readonly sent?: number;
  readonly received?: number;
  readonly dropped?: number;
  /** The dropped messages that it kept as dead letters. */
  readonly deadLetters?: number;
  /** Offsets that retention removed before it had read them. */
  readonly skipped?: number;
  readonly lastError?: { readonly message: string; readonly at: number };
}

export interface SessionQuery {
  /** The maximum number of sessions to return. */
  readonly most: number;
  /** A substring of the client id. */
  readonly search: string;
  /** Return the sessions with the lowest client ids above this one. */
  readonly after?: string | undefined;
}

export interface Subscriptions {
  readonly count: number;
  /** Only the first few filters. */
  readonly filters: readonly string[];
}

export interface SessionInfo {
  readonly clientId: string;
  /** The user who owns the session. Absent for an anonymous client. */
  readonly user?: string;
  /** When the client disconnected, as wall time in ms. Absent while it is connected. */
  readonly awaySince?: number;
  /** How long the session is kept after a disconnect. */
  readonly expiryMs: number;
  readonly subscriptions: Subscriptions;
  /** Set if a configured bridge uses the session, which then cannot be deleted. */
  readonly isBridge?: boolean;
}

export interface SessionDetails extends SessionInfo {
  /** All subscriptions. */
  readonly filters: readonly { readonly filter: string; readonly qos: number }[];
  /** Messages that were sent and not acknowledged, when the session was last stored. */
  readonly inFlight: number;
  /** The will, unless it was published or cancelled. */
  readonly will?: { readonly name: string; readonly qos: number; readonly retain: boolean; readonly delayMs: number };
}

/** The retained messages of the whole cluster. A method throws REQUEST_INVALID for an invalid filter or prefix. */
export interface RetainedStore {
  /** The resource that access rules apply to for a topic name or filter. */
  resourceOf(principal: Principal, filter: string): Resource;
  /** The first messages that match, in the order of their names. */
  list(filter: string, query: RetainedQuery): Promise<readonly RetainedInfo[]>;
  /** The first topic levels directly below `prefix`, which is empty or ends with `/`. */
  levels(prefix: string, query: RetainedQuery): Promise<readonly RetainedLevel[]>;
  /**
   * The first messages and branches directly below `prefix`, in the order of their names. Unlike {@link levels}, it
   * reads only the messages that it returns.
   */
  children?(prefix: string, query: RetainedQuery): Promise<readonly (RetainedInfo | RetainedBranch)[]>;
  /** Resolves when the deletions are durable. After an error, some of them may have been applied. */
  delete(names: readonly string[]): Promise<void>;
}

export interface RetainedQuery {
  readonly limit: number;
  /** The last name or level of the previous page. */
  readonly after?: string | undefined;
  /** How much of each payload to return. 1,024 by default. */
  readonly previewBytes?: number;
  /** Messages with other names are neither listed nor counted. */
  isShown(name: string): boolean;
}

export interface RetainedInfo {
  readonly name: string;
  readonly qos: number;
  /** When it was published, as wall time in ms. */
  readonly timestamp: number;
  /** The size of the payload. */
  readonly bytes: number;
  /** The beginning of the payload. */
  readonly preview: Uint8Array;
}

/** The retained messages whose names begin with the same levels. */
export interface RetainedBranch {
  /** Ends with `/`. */
  readonly prefix: string;
  /** Includes expired messages. */
  readonly count: number;
  /** Counting stopped at its limit, and there are more. */
  readonly hasMore: boolean;
}

export interface RetainedLevel {
  /** Without the prefix. It may be empty. */
  readonly level: string;
  /** The messages at and below this level. */
  readonly count: number;
  /** The total size of their payloads. */
  readonly bytes: number;
  /** Whether the name that ends with this level has a message itself. */
  readonly hasMessage: boolean;
}

export interface ConnectedClient {
  readonly protocol: string;
  readonly clientId: string;
  readonly user: string;
  /** `address:port` */
  readonly peer: string;
  /** `ws` is WebSocket, and `wss` is WebSocket over TLS. Absent if the broker does not report it. */
  readonly transport?: 'tcp' | 'tls' | 'ws' | 'wss' | 'quic';
  /** How long the client has been connected. */
  readonly connectedMs: number;
  readonly subscriptions?: Subscriptions;
}

export interface ConsumerGroups {
  list(): Promise<readonly ConsumerGroup[]>;
  /** @throws GROUP_UNKNOWN */
  describe(group: string): Promise<ConsumerGroupDetails>;
  /**
   * Changes the committed offsets of a group that has no members.
   * @throws GROUP_UNKNOWN, GROUP_ACTIVE, TOPIC_UNKNOWN, SHARD_UNKNOWN
   */
  reset(group: string, positions: readonly GroupPosition[]): Promise<void>;
  /** Deletes a group that has no members, along with its committed offsets. @throws GROUP_UNKNOWN, GROUP_ACTIVE */
  delete(group: string): Promise<void>;
  /**
   * The committed offsets of each group, from memory. Every metrics scrape calls this, so it opens no shard and reads
   * no log. Groups that are still loading are left out. Results are yielded incrementally, so that many groups do not
   * block other work.
   */
  committed(): AsyncIterable<{ readonly group: string; readonly positions: readonly GroupPosition[] }>;
}

export interface ConsumerGroup {
  readonly group: string;
  /** The group protocol, if there are several: `classic` or `consumer` for Kafka. */
  readonly type?: string;
  /** As the protocol names it: `Stable`, `Empty`, ... */
  readonly state: string;
  readonly members: number;
}

export interface GroupPosition {
  readonly topic: string;
  readonly shard: number;
  /** The next record to read. */
  readonly offset: number;
}

export interface ConsumerGroupDetails extends ConsumerGroup {
  /** The assignment strategy: `range`, `cooperative-sticky`, ... */
  readonly protocol: string;
  readonly consumers: readonly {
    readonly id: string;
    readonly clientId: string;
    readonly host: string;
    readonly assigned: readonly { readonly topic: string; readonly shard: number }[];
  }[];
  readonly positions: readonly (GroupPosition & {
    /** The shard's high watermark; undefined while the shard is unavailable. */
    readonly end: number | undefined;
    /** As computed by `lagFrom`. If absent, the lag is all offsets up to `end`. */
    readonly lag?: number;
  })[];
}

export interface Listener {
  /** `mqtt`, `kafka`, `mqtt-tls`, ... */
  readonly protocol: string;
  readonly host: string;
  readonly port: number;
  /** The config setting that chose the port, for messages. */
  readonly setting: string;
  /** Where clients are told to connect, when that is not `host` and `port`. */
  readonly advertised?: { readonly host: string; readonly port: number };
  /** True if clients must present a certificate. */
  readonly knowsClients?: boolean;
  /** Warnings about certificates that have expired or will soon, for `/readyz`. */
  readonly certificateWarnings?: () => readonly { readonly where: string; readonly detail: string }[];
}

/**
 * The contract between the node and a protocol broker. A broker is a plug-in that opens listeners and serves clients.
 * It accesses topics and shards through {@link StorageAdapter} and never imports an engine. The files in `broker/`
 * describe the optional parts.
 */

import type { StorageAdapter } from './adapter.ts';
import type { AccessControl, Authenticator, Authorizer } from './broker/access.ts';
import type { ConnectedClients } from './broker/clients.ts';
import type { DelayedDelivery } from './broker/delayed-delivery.ts';
import type { ConsumerGroups } from './broker/groups.ts';
import type { HttpRoute } from './broker/http.ts';
import type { MetaQuorum, Nodes } from './broker/nodes.ts';
import type { QueueSource } from './broker/queue-source.ts';
import type { RetainedStore } from './broker/retained.ts';
import type { SchemaCheck } from './broker/schema-check.ts';
import type { Meta } from './meta/port.ts';
import type { JsonSchema } from './runtime/json-schema.ts';
import type { MemoryShare } from './runtime/memory.ts';
import type { Problem } from './runtime/problem.ts';
import type { Clock, Logger, Metrics, Random } from './runtime/world.ts';

export type { Authorizer, Operation, Principal, Resource } from './broker/access.ts';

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
  readonly meta: Meta;
  /**
   * Describes the nodes that replicate the cluster's metadata. Absent if the metadata is stored in etcd.
   * @throws META_UNAVAILABLE, NODE_DOWN or TIMEOUT while there is no leader that answers
   */
  readonly quorum?: () => Promise<MetaQuorum>;
  readonly authorizer: Authorizer;
  readonly authenticator: Authenticator;
  readonly accessControl: AccessControl;
  /** Call it before storing a client's records: `await ctx.schemas.check(topic, [record], principal)`. */
  readonly schemas: SchemaCheck;
  readonly later: DelayedDelivery;
  /** This node's memory budget for requests between the socket and the engine, shared by all brokers. */
  readonly memory: MemoryShare;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Aborted when the node stops without a graceful shutdown. */
  readonly signal: AbortSignal;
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
   * One that overlaps with an existing route stops the start; see docs/reference/plug-ins/plug-in-names.md.
   */
  readonly routes?: readonly HttpRoute[];
  /** Shown by `status`, `/readyz` and the dashboard. Called for each such request, so it must be fast and not throw. */
  statusWarnings?(): readonly BrokerWarning[];
}

export type BrokerWarning = Problem;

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

export type {
  BridgeInfo,
  ConnectedClient,
  ConnectedClients,
  SessionDetails,
  SessionInfo,
  SessionQuery,
  Subscriptions,
} from './broker/clients.ts';
export type { ConsumerGroup, ConsumerGroupDetails, ConsumerGroups, GroupPosition } from './broker/groups.ts';
export type { HttpRequest, HttpResponse, HttpRoute } from './broker/http.ts';
export type { CallOptions, MetaQuorum, MetaQuorumMember, Nodes } from './broker/nodes.ts';
export type {
  RetainedBranch,
  RetainedInfo,
  RetainedLevel,
  RetainedQuery,
  RetainedStore,
} from './broker/retained.ts';

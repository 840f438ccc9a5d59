import type { Logger, Principal } from '@robustmq/core';
import type { Pace } from '@robustmq/core/internal/runtime';
import type { Identity } from '../access/identity.ts';
import type { RecentFetches } from '../fetch/recent-fetches.ts';
import type { OffsetResets } from '../groups/offset-resets.ts';
import type { InstanceMix } from '../instance-mix.ts';
import type { RecentFailures } from '../produce/recent-failures.ts';
import type { OrderedStep } from '../request-order.ts';
import type { ResponseBuffers } from '../response-buffers.ts';
import type { ApiSchema, MessageTable, RequestOf, ResponseOf } from '../schema/table.ts';
import type { Endpoint, Services } from '../services.ts';
import type { ShareSessions } from '../share/share-session.ts';

/** What all requests of a connection have in common. */
export interface ConnectionContext {
  readonly services: Services;
  /** The connection's identity, which SASL can change. */
  readonly identity: Identity;
  /** The client's address. */
  readonly clientHost: string;
  readonly logger: Logger;
  /** Where this client reaches this node. */
  readonly endpoint: Endpoint;
  /** The name of the port setting that the client connected to. It should use the same listener on other nodes. */
  readonly listener: string | undefined;
  readonly instances: InstanceMix;
  readonly fetches: RecentFetches;
  readonly failures: RecentFailures;
  readonly resets: OffsetResets;
  readonly shareSessions: ShareSessions;
  /**
   * Closes the connection without a response, because this node is isolated. After an error code, librdkafka and
   * kafkajs retry on the same node; after a closed connection they try another one.
   */
  disconnectIsolated(): void;
}

/** The context that a request handler runs in. */
export interface RequestContext extends ConnectionContext {
  /** The response must wait until the audit file is synced. */
  hasAuditLines?: boolean;
  readonly principal: Principal;
  readonly version: number;
  readonly clientId: string | null;
  /** Aborted when the connection closes or the node shuts down. */
  readonly signal: AbortSignal;
  /**
   * Lets a request that names thousands of partitions yield to the event loop, so that it does not block other clients.
   */
  readonly pace: Pace;
  /**
   * Pauses further requests on this connection until the returned function is called. Use it to wait *before* an action
   * that must happen in request order, such as an append.
   */
  hold(): () => void;
  /**
   * For Produce only: runs `step` in request order, once `prepared` has settled. Later Produce requests start in the
   * meantime, and all other requests wait.
   */
  inOrder(prepared: Promise<unknown> | undefined, step: OrderedStep): void;
  /** Fails the connection's requests that wait in {@link inOrder}, and starts no other. */
  failLater(error: unknown): void;
  /** Accounts for record bytes in the response. They are released once they have left the process. */
  holdOutput(bytes: number): void;
  /** The pooled memory of the response. Call `holdOutput` after adding to it. */
  readonly buffers: ResponseBuffers;
  /** Counts produced or fetched records for quotas. */
  countRecords(records: number): void;
  /**
   * Declares that nothing references the request buffer after the response, so it can be reused for another request.
   * Otherwise it is left to the garbage collector.
   */
  freeFrame(): void;
  /** The memory of the request buffer, if nothing else is in it. It may be transferred to another thread. */
  readonly frameMemory: ArrayBuffer | undefined;
  /** Reports that the transferred request buffer has come back as `memory`. */
  frameReturned(memory: ArrayBuffer): void;
  /** Keeps the request's memory reserved after the response, until an append that references it has settled. */
  keepFrameUntil(settled: Promise<unknown>): void;
  /** What the request holds of the node's request memory. */
  readonly requestBytes: number;
}

/**
 * How many topics or settings one request changes concurrently: enough to keep a disk busy without starving other
 * clients.
 */
export const MAX_CONCURRENT_CHANGES = 16;

/** How many coordinator calls for groups or transactions one request makes concurrently. */
export const MAX_CONCURRENT_CALLS = 64;

/** The client expects no response. */
export const NO_RESPONSE: unique symbol = Symbol('no response');
/** The client expects no response, so the failure is signalled by closing the connection. */
export const CLOSE_CONNECTION: unique symbol = Symbol('close connection');

export type Answer<Schema extends ApiSchema = ApiSchema> =
  ResponseOf<Schema> | typeof NO_RESPONSE | typeof CLOSE_CONNECTION;

type Handler<Schema extends ApiSchema> = (
  request: RequestOf<Schema>,
  context: RequestContext,
) => Answer<Schema> | Promise<Answer<Schema>>;

/** One Kafka API: its request and response schemas and its handler. */
export interface Api {
  readonly key: number;
  readonly name: string;
  readonly request: MessageTable;
  readonly response: MessageTable;
  /** Set if the handler only returns an error. ApiVersions does not list such an API. */
  readonly isUnsupported?: boolean;
  readonly handle: Handler<ApiSchema>;
}

/** Type-checks the handler against its schemas, then erases the types so that all APIs fit in one list. */
export function defineApi<Schema extends ApiSchema>(schema: Schema, handle: NoInfer<Handler<Schema>>): Api {
  const { key, name, versions, flexible } = schema;
  return {
    key,
    name,
    request: { versions, flexible, fields: schema.request },
    response: { versions, flexible, fields: schema.response },
    // safe because the connection decodes with `request` and encodes with `response`
    handle: handle as unknown as Api['handle'],
  };
}

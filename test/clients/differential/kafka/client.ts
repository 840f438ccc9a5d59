/** A wire-level client that follows leaders and coordinators, and retries what real clients retry. */
import { ERRORS } from '../../../../brokers/kafka/src/error-codes.ts';
import type { Decoded, Encodable, MessageTable } from '../../../../brokers/kafka/src/schema/table.ts';
import { decodeResponse } from '../../../../brokers/kafka/test/support/core-client.ts';
import { RawClient } from '../../../../brokers/kafka/test/support/raw-client.ts';
import { eventually } from '../../../support/wait.ts';
import type { Broker } from '../protocol.ts';
import { type Api, FindCoordinator, Metadata } from './apis.ts';
import type { Partition } from './generator.ts';

export const NO_ID = '00000000-0000-0000-0000-000000000000';
export const TIMEOUT_MS = 60_000;

/** Where a request goes. Names are without the prefix. */
export type Route = 'any' | Partition | { group: string } | { transaction: string };

const NAMES = new Map<number, string>(Object.entries(ERRORS).map(([name, code]) => [code, name]));
const RETRIABLE = new Set<number>([
  ERRORS.LEADER_NOT_AVAILABLE,
  ERRORS.NOT_LEADER_OR_FOLLOWER,
  ERRORS.REQUEST_TIMED_OUT,
  ERRORS.COORDINATOR_LOAD_IN_PROGRESS,
  ERRORS.COORDINATOR_NOT_AVAILABLE,
  ERRORS.NOT_COORDINATOR,
  ERRORS.NOT_ENOUGH_REPLICAS,
  ERRORS.CONCURRENT_TRANSACTIONS,
  ERRORS.KAFKA_STORAGE_ERROR,
]);

export class Client {
  readonly broker: Broker;
  /** Idle connections by port. A request has a connection to itself, because JoinGroup and SyncGroup block theirs. */
  readonly #idle = new Map<number, RawClient[]>();
  readonly #busy = new Set<RawClient>();
  readonly #ports = new Map<string, number>();
  #isClosed = false;

  constructor(broker: Broker) {
    this.broker = broker;
  }

  /** The name on the broker. */
  fullName(name: string): string {
    return `${this.broker.prefix}-${name}`;
  }

  shortName(name: string): string {
    return name.replace(this.fullName(''), '');
  }

  async call<Q extends MessageTable, R extends MessageTable>(
    route: Route,
    api: Api<Q, R>,
    request: Encodable<Q>,
  ): Promise<Decoded<R>> {
    const key = JSON.stringify(route);
    const attempt = async (): Promise<Decoded<R> | string> => {
      const port = this.#ports.get(key) ?? (await this.#locate(route));
      this.#ports.delete(key);
      const response = await this.send(port, api, request);
      const retriable = errorCodes(response).find((code) => RETRIABLE.has(code));
      if (retriable !== undefined) return errorName(retriable);
      if (route !== 'any' && errorCodes(response).every((code) => code === 0)) this.#ports.set(key, port);
      return response;
    };
    const isResponse = (outcome: unknown): boolean => typeof outcome !== 'string' || this.#isClosed;
    const outcome = await eventually(() => attempt().catch(String), isResponse, TIMEOUT_MS, `API ${api.key} at ${key}`);
    if (typeof outcome === 'string') throw new Error(`the client was closed: ${outcome}`);
    return outcome;
  }

  /** Calls each node that the cluster lists. Starts again if one fails, since it may be about to leave the list. */
  async callEachNode<T>(call: (port: number) => Promise<T>): Promise<T[]> {
    const attempt = async (): Promise<T[]> => {
      const { brokers } = await this.call('any', Metadata, metadataOf([]));
      return await Promise.all(brokers.map(({ port }) => call(port)));
    };
    return (await eventually(() => attempt().catch(String), Array.isArray, TIMEOUT_MS, 'every node')) as T[];
  }

  /** Sends the request once, without retries. */
  async send<Q extends MessageTable, R extends MessageTable>(
    port: number,
    api: Api<Q, R>,
    request: Encodable<Q>,
  ): Promise<Decoded<R>> {
    const link = this.#idle.get(port)?.pop() ?? (await RawClient.connect(port));
    if (this.#isClosed) link.close();
    this.#busy.add(link);
    link.send(api.key, api.version, request);
    const frame = await link.frame().finally(() => this.#busy.delete(link));
    this.#idle.set(port, [...(this.#idle.get(port) ?? []), link]);
    return decodeResponse(frame, api.key, api.version) as Decoded<R>; // decoded with the table of this key
  }

  /** Returns the number of partitions, or 0 for a topic that does not exist. */
  async partitionCount(topic: string): Promise<number> {
    const { topics } = await this.call('any', Metadata, metadataOf([this.fullName(topic)]));
    return topics[0].partitions.length;
  }

  disconnect(): void {
    for (const link of [...this.#idle.values()].flat()) link.close();
    this.#idle.clear();
  }

  /** Also ends the requests that are waiting. */
  close(): void {
    this.#isClosed = true;
    this.disconnect();
    for (const link of this.#busy) link.close();
  }

  async #locate(route: Route): Promise<number> {
    const port = this.broker.port();
    if (route === 'any') return port;
    if ('topic' in route) {
      const { brokers, topics } = await this.send(port, Metadata, metadataOf([this.fullName(route.topic)]));
      const partition = topics[0].partitions.find(({ partitionIndex }) => partitionIndex === route.partition);
      // any node can say that a partition does not exist, or that it is not the leader
      return brokers.find(({ nodeId }) => nodeId === partition?.leaderId)?.port ?? port;
    }
    const [name, keyType] = 'group' in route ? [route.group, 0] : [route.transaction, 1];
    const found = await this.send(port, FindCoordinator, { key: this.fullName(name), keyType, coordinatorKeys: [] });
    if (found.errorCode !== 0) throw new Error(`FindCoordinator: ${errorName(found.errorCode)}`);
    return found.port;
  }
}

export function metadataOf(names: readonly string[]): Encodable<typeof Metadata.request> {
  return {
    topics: names.map((name) => ({ name, topicId: NO_ID })),
    allowAutoTopicCreation: false,
    includeClusterAuthorizedOperations: false,
    includeTopicAuthorizedOperations: false,
  };
}

export function errorName(code: number): string {
  return NAMES.get(code) ?? `error ${code}`;
}

/** The name of the first error anywhere in a response, or `NONE`. */
export function errorIn(response: unknown): string {
  return errorName(errorCodes(response).find((code) => code !== 0) ?? 0);
}

function errorCodes(value: unknown): number[] {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return [];
  return Object.entries(value).flatMap(([name, inner]) =>
    name === 'errorCode' || name === 'partitionErrorCode' ? [inner] : errorCodes(inner),
  );
}

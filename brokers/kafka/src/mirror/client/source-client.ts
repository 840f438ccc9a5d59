import { RobustError } from '@robustmq/core';
import { OPERATIONS_OMITTED } from '../../admin/topic-metadata.ts';
import { ZERO_UUID } from '../../wire/uuid.ts';
import type { ApiName, SourceRequest, SourceResponse } from './apis.ts';
import { sourceUnavailable } from './errors.ts';
import { type ClientOptions, ConnectionPool, type SourceAccess } from './pool.ts';

type QueryName = Exclude<ApiName, 'ApiVersions' | 'SaslHandshake' | 'SaslAuthenticate' | 'Metadata' | 'Fetch'>;

const LAST_FETCH_BY_NAME = 12;
const FIRST_METADATA_WITH_CLUSTER_OPERATIONS = 8;
const LAST_METADATA_WITH_CLUSTER_OPERATIONS = 10;
const DESCRIBE_BIT = 1 << 8;

/**
 * A Kafka client that can only read. Calls may overlap, and do not wait for each other. The caller retries, and checks
 * the error codes in responses. Calls throw SOURCE_UNAVAILABLE, SOURCE_DENIED, SOURCE_INCOMPATIBLE, TLS_INVALID, or the
 * reason of their signal.
 */
export class SourceClient {
  readonly #servers: readonly string[];
  readonly #pool: ConnectionPool;
  /** Addresses by node id, from the latest metadata. */
  #brokers = new Map<number, string>();
  #lastAnswered: readonly string[] = [];

  constructor(source: SourceAccess, options: ClientOptions) {
    this.#servers = source.servers;
    this.#pool = new ConnectionPool(source, options);
  }

  /** Describes these topics, or all for `null`, and never creates one. Tries each known broker until one answers. */
  async metadata(names: readonly string[] | null, signal?: AbortSignal): Promise<SourceResponse<'Metadata'>> {
    const request = {
      topics: names?.map((name) => ({ name, topicId: ZERO_UUID })) ?? null,
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    };
    let failure: unknown;
    for (const address of new Set([...this.#lastAnswered, ...this.#servers, ...this.#brokers.values()]))
      try {
        const response = await this.#pool.use(address, (to) => to.call('Metadata', request), signal);
        // a broker that is starting knows no topics either, which must not pass for their deletion
        if (response.brokers.length === 0) throw sourceUnavailable(`${address} knows no brokers yet`);
        this.#lastAnswered = [address];
        this.#brokers = new Map(
          response.brokers.map(({ nodeId, host, port }) => [
            nodeId,
            `${host.includes(':') ? `[${host}]` : host}:${port}`,
          ]),
        );
        return response;
      } catch (error) {
        signal?.throwIfAborted();
        // a refused login says more than another server that is down
        if (failure === undefined || (error instanceof RobustError && !error.retryable)) failure = error;
      }
    throw failure;
  }

  /**
   * Give each topic its name and its id from the metadata. The response has both, whichever version was used. `records`
   * are views of one buffer, which belongs to the caller, and may end in the middle of a batch.
   */
  async fetch(broker: number, request: FetchRequest, signal?: AbortSignal): Promise<SourceResponse<'Fetch'>> {
    const hasIds = request.topics.every(({ topicId }) => topicId !== ZERO_UUID);
    const options = { waitMs: request.maxWaitMs, ...(!hasIds && { maxVersion: LAST_FETCH_BY_NAME }) };
    const full = { ...request, forgottenTopicsData: [] };
    const response = await this.#pool.use(this.#addressOf(broker), (to) => to.call('Fetch', full, options), signal);
    const byName = new Map(request.topics.map((one) => [one.topic, one]));
    const byId = new Map(request.topics.map((one) => [one.topicId, one]));
    const responses = response.responses.flatMap(({ topic, topicId, partitions }) => {
      const asked = topic === '' ? byId.get(topicId) : byName.get(topic);
      return asked === undefined ? [] : [{ topic: asked.topic, topicId: asked.topicId, partitions }];
    });
    return { ...response, responses };
  }

  /** `broker` is a node id from the latest metadata. */
  async request<A extends QueryName>(
    broker: number,
    api: A,
    request: SourceRequest<A>,
    signal?: AbortSignal,
  ): Promise<SourceResponse<A>> {
    return this.#pool.use(this.#addressOf(broker), (to) => to.call(api, request), signal);
  }

  /** Whether the user has Describe on the cluster. Undefined if the broker cannot say, as before Kafka 2.3. */
  async mayDescribeCluster(broker: number): Promise<boolean | undefined> {
    const request = {
      topics: [],
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: true,
      includeTopicAuthorizedOperations: false,
    };
    return await this.#pool.use(this.#addressOf(broker), async (to) => {
      const maxVersion = LAST_METADATA_WITH_CLUSTER_OPERATIONS;
      if (to.versionOf('Metadata', maxVersion) < FIRST_METADATA_WITH_CLUSTER_OPERATIONS) return undefined;
      const { clusterAuthorizedOperations: bits } = await to.call('Metadata', request, { maxVersion });
      // Redpanda omits them for a user without Describe
      return bits !== OPERATIONS_OMITTED && (bits & DESCRIBE_BIT) !== 0;
    });
  }

  /** Fails the calls in flight, and all later ones. */
  close(): void {
    this.#pool.close();
  }

  #addressOf(broker: number): string {
    const address = this.#brokers.get(broker);
    if (address !== undefined) return address;
    throw sourceUnavailable(
      broker < 0 ? 'the partition has no leader at the source' : `broker ${broker} of the source is down`,
    );
  }
}

/** A consumer's fetch without a session. */
export interface FetchRequest
  extends Pick<SourceRequest<'Fetch'>, 'maxWaitMs' | 'minBytes' | 'maxBytes' | 'isolationLevel'> {
  readonly topics: readonly NonNullable<ReturnType<SourceRequest<'Fetch'>['topics']['at']>>[];
}

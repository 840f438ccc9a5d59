import type { Message } from '../../../../brokers/kafka/test/support/core-client.ts';
import { errorNameOf } from '../../../../brokers/kafka/test/transactions/producer.ts';

/** How clients reach the nodes, which may be real or simulated. */
export interface Network {
  /** Connects to the node at index `turn`, modulo the number of nodes. */
  connect(turn: number): Promise<NodeConnection>;
  pause(ms: number): Promise<void>;
}

export interface NodeConnection {
  /** Rejects when the node is gone or silent. */
  call(apiKey: number, version: number, message: Message): Promise<Message>;
  close(): void;
}

/** The API key and version of each request. */
export const APIS = {
  Produce: [0, 7],
  // the first version that is moved past a gap at the end of a log
  Fetch: [1, 11],
  OffsetCommit: [8, 8],
  OffsetFetch: [9, 7],
  CreateTopics: [19, 4],
  InitProducerId: [22, 4],
  AddPartitionsToTxn: [24, 3],
  AddOffsetsToTxn: [25, 3],
  EndTxn: [26, 3],
  TxnOffsetCommit: [28, 3],
  DescribeTransactions: [65, 0],
} as const;
const RETRY_ON_SAME_NODE = ['CONCURRENT_TRANSACTIONS', 'UNSTABLE_OFFSET_COMMIT', 'COORDINATOR_LOAD_IN_PROGRESS'];
const RETRY_ON_NEXT_NODE = [
  ...['no answer', 'NOT_COORDINATOR', 'COORDINATOR_NOT_AVAILABLE', 'NOT_LEADER_OR_FOLLOWER', 'LEADER_NOT_AVAILABLE'],
  ...['UNKNOWN_TOPIC_OR_PARTITION', 'REQUEST_TIMED_OUT', 'NOT_ENOUGH_REPLICAS', 'KAFKA_STORAGE_ERROR'],
  'OPERATION_NOT_ATTEMPTED',
];
const RETRY_MS = 50;

/** An error that clients pass to their application. */
export class Refusal extends Error {
  readonly code: string;

  constructor(api: string, code: string, answer: unknown) {
    super(`${api} was answered with ${code}: ${JSON.stringify(answer)}`);
    this.code = code;
  }
}

/**
 * Finds the node that serves one partition, group or transactional id by trying the nodes in turn, including former
 * owners. Sends one request at a time.
 */
export class Client {
  /** The number of unanswered requests, which may still take effect. */
  unanswered = 0;
  readonly #network: Network;
  #connection: NodeConnection | undefined;
  #nodeIndex = 0;

  constructor(network: Network) {
    this.#network = network;
  }

  /** Sends a request, and retries it until it succeeds. @throws Refusal if the error is not retriable */
  async ask<Answer>(api: keyof typeof APIS, message: Message): Promise<Answer> {
    for (; ; await this.#network.pause(RETRY_MS)) {
      const answer = await this.#call(APIS[api], message).catch(() => undefined);
      const error = answer === undefined ? 'no answer' : errorNameOf(errorIn(answer));
      if (error === 'NONE') return answer as Answer; // the caller knows the API
      if (RETRY_ON_SAME_NODE.includes(error)) continue;
      if (!RETRY_ON_NEXT_NODE.includes(error)) throw new Refusal(api, error, answer);
      if (answer === undefined) this.unanswered++;
      this.close();
      this.#nodeIndex++;
    }
  }

  close(): void {
    this.#connection?.close();
    this.#connection = undefined;
  }

  async #call([key, version]: readonly [number, number], message: Message): Promise<Message> {
    this.#connection ??= await this.#network.connect(this.#nodeIndex);
    return this.#connection.call(key, version, message);
  }
}

/** The first error code at any depth. */
function errorIn(part: unknown): number {
  if (typeof part !== 'object' || part === null || part instanceof Uint8Array) return 0;
  const codes = Object.entries(part).map(([name, value]) => (/errorCode$/i.test(name) ? value : errorIn(value)));
  return codes.find((code) => code !== 0) ?? 0;
}

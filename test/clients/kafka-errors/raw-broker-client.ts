import { setTimeout as sleep } from 'node:timers/promises';
import { apis } from '../../../brokers/kafka/src/api/registry.ts';
import { ERRORS } from '../../../brokers/kafka/src/error-codes.ts';
import { decodeResponse } from '../../../brokers/kafka/test/support/core-client.ts';
import { RawClient } from '../../../brokers/kafka/test/support/raw-client.ts';
import type { Message, Prepared, WrongRequest } from './wrong-request.ts';

const TIMEOUT_MS = 20_000;
const KEYS = new Map([...apis.values()].map(({ api }) => [api.name, api.key]));
const NAMES = new Map<number, string>(Object.entries(ERRORS).map(([name, code]) => [code, name]));

/** Sends raw requests to a broker, with no client library in between that could fix or hide anything. */
export class RawBrokerClient {
  readonly port: number;
  readonly #open: RawClient[] = [];

  constructor(port: number) {
    this.port = port;
  }

  async ask(api: string, version: number, request: Message): Promise<Message> {
    const client = await RawClient.connect(this.port);
    try {
      const key = keyOf(api);
      client.send(key, version, request);
      const silent = sleep(TIMEOUT_MS, undefined, { ref: false }).then(() => {
        throw new Error('does not answer');
      });
      return decodeResponse(await Promise.race([client.frame(), silent]), key, version);
    } finally {
      client.close();
    }
  }

  /** Sends a request whose response depends on a later event, and leaves its connection open. */
  async sendWithoutWaiting(api: string, version: number, request: Message): Promise<void> {
    const client = await RawClient.connect(this.port);
    this.#open.push(client);
    client.send(keyOf(api), version, request);
  }

  /** Returns one line per resource in the response, with its error: `known/0: UNKNOWN_TOPIC_OR_PARTITION`. */
  async errors({ api, version, request }: WrongRequest, at: Prepared): Promise<string[]> {
    try {
      const answer = await this.ask(api, version, typeof request === 'function' ? request(at) : request);
      return [...errorsIn(answer, '')].map((line) => line.replace(at.internalTopic, 'INTERNAL')).toSorted();
    } catch (error) {
      return [(error as Error).message];
    }
  }

  close(): void {
    for (const client of this.#open) client.close();
  }
}

function keyOf(api: string): number {
  const key = KEYS.get(api);
  if (key === undefined) throw new Error(`our broker has no ${api}`);
  return key;
}

const LABELS = [
  'name',
  'topic',
  'groupId',
  'key',
  'resourceName',
  'groupInstanceId',
  'partitionIndex',
  'partition',
  'index',
];

function* errorsIn(value: unknown, path: string): Generator<string> {
  if (Array.isArray(value)) for (const one of value) yield* errorsIn(one, path);
  else if (typeof value === 'object' && value !== null && !Buffer.isBuffer(value)) {
    const message = value as Message;
    const label = LABELS.map((name) => message[name]).find((one) => one !== undefined && one !== null && one !== '');
    const here = label === undefined ? path : `${path}/${label}`;
    for (const [name, inner] of Object.entries(message))
      if (name === 'errorCode' || name === 'partitionErrorCode')
        yield `${here === '' ? 'all' : here.slice(1)}: ${NAMES.get(inner as number) ?? inner}`;
      else yield* errorsIn(inner, here);
  }
}

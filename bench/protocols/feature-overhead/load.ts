import assert from 'node:assert/strict';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import type { ClientOptions, Clients, Message, Protocol } from './clients.ts';
import { admin } from './nodes.ts';

export const READING = { sensor: 'hall-17', site: 'north', celsius: 21.5, sequence: 123_456, note: 'x'.repeat(122) };
export const MESSAGE: Message = { body: Buffer.from(JSON.stringify(READING)), region: 'eu' };
const TOPICS = 4;
let topicsCreated = 0;

export interface LoadOptions extends ClientOptions {
  readonly prefix?: string;
  readonly settings?: object;
  /** Called for each new topic, before the clients connect. */
  prepare?(topic: string): Promise<void>;
}

/** A producer and a consumer on each of four new topics. */
export class Load {
  /** The number of messages that {@link run} has sent, by topic. */
  readonly sent: Map<string, number> = new Map();
  readonly #clients = new Map<string, Clients>();
  readonly #burst: number;

  static async open(protocol: Protocol, node: ServerProcess, options: LoadOptions = {}): Promise<Load> {
    const load = new Load(protocol.burst);
    while (load.#clients.size < TOPICS) {
      const name = `${options.prefix ?? 'bench'}-${topicsCreated++}`;
      await admin(node, '/api/v1/topics', { name, settings: { engine: 'local', ...options.settings } });
      await options.prepare?.(name);
      load.#clients.set(name, await protocol.connect(node.ports, name, options));
    }
    return load;
  }

  private constructor(burst: number) {
    this.#burst = burst;
  }

  /**
   * Each producer sends at least one burst, and the next when that one is acknowledged and consumed. Throws if a
   * consumer receives anything more.
   * @returns the number of messages
   */
  async run(seconds: number): Promise<number> {
    const end = performance.now() + 1000 * seconds;
    let messages = 0;
    const produce = async ([topic, { send, received }]: [string, Clients]): Promise<void> => {
      do {
        const expected = (this.sent.get(topic) ?? 0) + this.#burst;
        this.sent.set(topic, expected);
        await Promise.all([send(MESSAGE, this.#burst, 'commit'), received.reach(expected)]);
        assert.equal(received.value, expected, `the consumer of ${topic} received too many messages`);
        messages += this.#burst;
      } while (performance.now() < end);
    };
    await Promise.all([...this.#clients].map(produce));
    return messages;
  }

  /** Sends one message to each topic, which {@link run} does not expect its consumer to receive. */
  async probe(message: Message, outcome: 'commit' | 'abort' = 'commit'): Promise<void> {
    await Promise.all([...this.#clients.values()].map(({ send }) => send(message, 1, outcome)));
  }
}

import { setTimeout as sleep } from 'node:timers/promises';
import type { LogReader } from '../crash/log-reader.ts';
import type { Node } from './node.ts';

const PAUSE_MS = 100;

/** A Kafka reader that follows a single-shard topic while the node is up. */
export class Tail {
  readonly #node: Node;
  readonly #reader: LogReader;
  readonly #topic: string;
  #stopping = false;
  #running: Promise<void> = Promise.resolve();

  constructor(node: Node, reader: LogReader, topic: string) {
    this.#node = node;
    this.#reader = reader;
    this.#topic = topic;
  }

  /**
   * @returns when the reader has stopped
   * @throws any error that was not caused by killing the node
   */
  run(): Promise<void> {
    this.#running = this.#run();
    return this.#running;
  }

  /** Stops after reading up to the current end. */
  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#running;
    await this.#reader.catchUp(this.#node.ports.kafka, this.#topic, 1);
  }

  async #run(): Promise<void> {
    while (!this.#stopping) {
      const { startCount: life } = this.#node;
      try {
        if (this.#node.isUp) await this.#reader.catchUp(this.#node.ports.kafka, this.#topic, 1);
      } catch (error) {
        if (this.#node.isUp && this.#node.startCount === life) throw error;
      }
      await sleep(PAUSE_MS);
    }
  }
}

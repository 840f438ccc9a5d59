import { setTimeout as sleep } from 'node:timers/promises';
import { type Consumer, Kafka, logLevel } from 'kafkajs';
import { trusted } from '../../support/dial.ts';
import type { GroupHistory } from './group-history.ts';
import { SESSION_TIMEOUT_MS } from './group-member.ts';
import type { Load } from './load.ts';

export interface KafkajsTarget {
  readonly group: string;
  readonly topics: readonly string[];
  readonly port: number;
}

/**
 * A consumer group member as a typical application runs it: kafkajs joins, heartbeats, commits and reconnects on its
 * own.
 */
export class KafkajsMember implements Load {
  readonly name: string;
  readonly errors = new Map<string, number>();
  readonly #history: GroupHistory;
  readonly #target: KafkajsTarget;
  readonly #stop = new AbortController();

  constructor(history: GroupHistory, name: string, to: KafkajsTarget) {
    this.name = name;
    this.#history = history;
    this.#target = to;
  }

  stop(): void {
    this.#stop.abort();
  }

  async run(signal: AbortSignal): Promise<void> {
    const end = AbortSignal.any([signal, this.#stop.signal]);
    const ended = new Promise<void>((resolve) => end.addEventListener('abort', () => resolve(), { once: true }));
    while (!end.aborted) {
      const { consumer, gaveUp } = this.#consumer();
      try {
        await this.#start(consumer);
        await Promise.race([ended, gaveUp]);
      } catch (error) {
        // kafkajs does not retry its first requests for long
        this.#count(error);
        await sleep(50);
      }
      await consumer.disconnect();
    }
  }

  /**
   * `gaveUp` resolves if the consumer stops permanently because no broker can name the group's coordinator. The caller
   * then starts another.
   */
  #consumer(): { readonly consumer: Consumer; readonly gaveUp: Promise<void> } {
    const { group, port } = this.#target;
    const retry = { retries: 1000, initialRetryTime: 50, maxRetryTime: 200, restartOnFailure: async () => true };
    const to = { brokers: [`127.0.0.1:${port}`], ssl: trusted(port), connectionTimeout: 10_000 };
    const kafka = new Kafka({ clientId: this.name, ...to, retry, logLevel: logLevel.NOTHING });
    const consumer = kafka.consumer({
      groupId: group,
      sessionTimeout: SESSION_TIMEOUT_MS,
      heartbeatInterval: 200,
      retry,
    });
    const gaveUp = new Promise<void>((resolve) => {
      consumer.on(consumer.events.CRASH, ({ payload }) => {
        this.#count(payload.error);
        if (!payload.restart) resolve();
      });
    });
    return { consumer, gaveUp };
  }

  async #start(consumer: Consumer): Promise<void> {
    await consumer.connect();
    await consumer.subscribe({ topics: [...this.#target.topics], fromBeginning: true });
    await consumer.run({
      eachMessage: async ({ topic, partition, message }) => {
        const offset = Number(message.offset);
        this.#history.delivered(`${topic}/${partition}`, offset, offset + 1);
      },
    });
  }

  #count(error: unknown): void {
    const name = error instanceof Error ? error.message : String(error);
    this.errors.set(name, (this.errors.get(name) ?? 0) + 1);
  }
}

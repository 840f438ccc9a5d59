import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Log } from './log.ts';
import { Partition } from './partition.ts';
import type { Answer } from './wire.ts';
import { WriteBack } from './write-back.ts';

/** A request in the log, with one batch for each of `partitions`. */
interface Append {
  readonly end: number;
  readonly partitions: readonly Partition[];
  readonly response: Buffer;
  readonly answer: Answer;
}

/** Has the topics, and commits their batches as the log becomes durable. */
export class Store {
  readonly log: Log;
  readonly #folder: string;
  readonly #writeBack: WriteBack;
  readonly #topics = new Map<string, Partition[]>();
  readonly #appends: Append[] = [];

  constructor(folder: string) {
    mkdirSync(folder, { recursive: true });
    this.#folder = folder;
    this.log = new Log(folder, () => this.#commit());
    this.#writeBack = new WriteBack(this.log);
  }

  /** Creates it if it is missing. */
  topic(name: string, partitions = 1): Partition[] {
    let topic = this.#topics.get(name);
    if (topic === undefined) {
      topic = Array.from({ length: partitions }, (_, index) => new Partition(join(this.#folder, `${name}-${index}`)));
      this.#topics.set(name, topic);
    }
    return topic;
  }

  /** No request for the topic may be in flight. */
  async deleteTopic(name: string): Promise<void> {
    const partitions = this.topic(name);
    await this.#writeBack.forget(partitions);
    for (const partition of partitions) partition.delete();
    this.#topics.delete(name);
  }

  answerWhenDurable(append: Append): void {
    this.#appends.push(append);
  }

  #commit(): void {
    const woken = new Set<() => void>();
    let done = 0;
    for (const { end, partitions, response, answer } of this.#appends) {
      if (end > this.log.durable) break;
      for (const partition of partitions) {
        partition.committed++;
        this.#writeBack.add(partition);
        if (partition.waiters.length > 0) for (const waiter of partition.waiters) woken.add(waiter);
      }
      answer(response);
      done++;
    }
    this.#appends.splice(0, done);
    for (const wake of woken) wake();
    this.#writeBack.startIfDue();
  }
}

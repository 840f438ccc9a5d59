import { setTimeout as sleep } from 'node:timers/promises';
import { checkBatch, decodeRecords, forEachBatch, type Random } from '@robustmq/core';
import { KafkaWire } from '../support/kafka-wire.ts';
import type { History } from './history.ts';

/** About so large is a record of the load: what is not wanted need not be read. */
const BYTES_A_RECORD = 400;
const LOOK_BACK = 200;

/** The port of a server, or who finds that of the node which serves a partition. */
export type Where = number | ((topic: string, partition: number) => Promise<number>);

/** Reads shards by Kafka fetches and tells the history what is there. */
export class LogReader {
  readonly #history: History;
  /** Where to go on, by shard. */
  readonly #positions = new Map<string, number>();

  constructor(history: History) {
    this.#history = history;
  }

  /** What has come since the last time, up to the end as it is now. */
  async catchUp(port: Where, topic: string, partitions: number): Promise<void> {
    await this.#each(port, topic, partitions, async (way, partition, { start, end }) => {
      const shard = `${topic}/${partition}`;
      // a start that moved is for the history to notice: what lies below it is lost
      const from = Math.max(start, this.#positions.get(shard) ?? 0);
      if (end < from) throw new Error(`the end of ${shard} went back from ${from} to ${end}`);
      this.#positions.set(shard, await this.#read(way, topic, partition, from, end));
    });
  }

  /** Everything again from the start; what was ever read must still be there. */
  async readAgain(port: Where, topic: string, partitions: number): Promise<void> {
    await this.#each(port, topic, partitions, async (way, partition, { start, end }) => {
      const shard = `${topic}/${partition}`;
      this.#history.readingAgain(shard);
      await this.#read(way, topic, partition, start, end);
      this.#history.expectAllAgain(shard);
    });
  }

  /** A stretch of what was read before, wherever chance says. */
  async lookBack(port: Where, topic: string, partitions: number, random: Random): Promise<void> {
    await this.#each(port, topic, partitions, async (way, partition, { start, end }) => {
      const from = start + Math.floor(random.next() * Math.max(0, end - start - LOOK_BACK));
      await this.#read(way, topic, partition, from, Math.min(end, from + LOOK_BACK));
    });
  }

  async #each(
    port: Where,
    topic: string,
    partitions: number,
    visit: (way: Way, partition: number, offsets: { start: number; end: number }) => Promise<void>,
  ): Promise<void> {
    for (let partition = 0; partition < partitions; partition++) {
      const way = new Way(async () => KafkaWire.open(typeof port === 'number' ? port : await port(topic, partition)));
      try {
        const start = await way.ask((wire) => wire.listOffset(topic, partition, -2));
        const end = await way.ask((wire) => wire.listOffset(topic, partition, -1));
        const error = start.error === 0 ? end.error : start.error;
        if (error !== 0) throw new Error(`the offsets of ${topic}/${partition}: error ${error}`);
        await visit(way, partition, { start: start.offset, end: end.offset });
      } finally {
        way.close();
      }
    }
  }

  /** @returns where it stopped: at `end`, or behind it when a batch reaches further. */
  async #read(way: Way, topic: string, partition: number, start: number, end: number): Promise<number> {
    const shard = `${topic}/${partition}`;
    let next = start;
    while (next < end) {
      const bytes = Math.min(4 << 20, (end - next) * BYTES_A_RECORD);
      const from = next;
      const { error, records } = await way.ask((wire) => wire.fetch(topic, partition, from, bytes));
      if (error !== 0) throw new Error(`fetch of ${shard} at ${next}: error ${error}`);
      forEachBatch(
        records,
        (_header, at) => {
          for (const { offset, value } of decodeRecords(records, {}, at)) {
            if (offset < from) continue;
            this.#history.read(shard, offset, value);
            next = offset + 1;
          }
        },
        checkBatch,
      );
      if (next > from) continue;
      // what went with its process leaves a hole that nothing may lie behind yet
      const gone = this.#history.goneUntil(shard, next);
      if (gone === undefined) throw new Error(`fetch of ${shard} at ${next} gives nothing, and the end is ${end}`);
      next = Math.min(gone, end);
    }
    return next;
  }
}

const NOT_LEADER = 6;
/** A shard that moves has its next owner in a moment. */
const MOVES = 20;

/** To the node that serves a partition, and after a move to the next one. */
class Way {
  readonly #open: () => Promise<KafkaWire>;
  #wire: KafkaWire | undefined;

  constructor(open: () => Promise<KafkaWire>) {
    this.#open = open;
  }

  async ask<T extends { readonly error: number }>(question: (wire: KafkaWire) => Promise<T>): Promise<T> {
    for (let moves = 0; ; moves++) {
      this.#wire ??= await this.#open();
      const answer = await question(this.#wire);
      if (answer.error !== NOT_LEADER || moves === MOVES) return answer;
      this.close();
      await sleep(100);
    }
  }

  close(): void {
    this.#wire?.close();
    this.#wire = undefined;
  }
}

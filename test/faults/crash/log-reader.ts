import { setTimeout as sleep } from 'node:timers/promises';
import { decodeRecords, forEachBatch, type Random } from '@robustmq/core';
import { checkBatch } from '@robustmq/core/internal/batch';
import { KafkaWire } from '../../support/kafka-wire.ts';
import type { History } from './history.ts';

/** The approximate size of a record of the load, used to avoid fetching more than is needed. */
const BYTES_PER_RECORD = 400;
const REREAD_RECORDS = 200;

/** A server's port, or a function that finds the port of the node serving a partition. */
export type PortSource = number | ((topic: string, partition: number) => Promise<number>);

/** Reads shards with Kafka fetches, and reports the records to the history. */
export class LogReader {
  readonly #history: History;
  /** The next offset to read, by shard. */
  readonly #positions = new Map<string, number>();

  constructor(history: History) {
    this.#history = history;
  }

  /** Reads from the previous position to the current end. */
  async catchUp(port: PortSource, topic: string, partitions: number): Promise<void> {
    await this.#forEachPartition(port, topic, partitions, async (leader, partition, { start, end }) => {
      const shard = `${topic}/${partition}`;
      // if the start moved, the history reports the records below it as lost
      const from = Math.max(start, this.#positions.get(shard) ?? 0);
      if (end < from) throw new Error(`the end of ${shard} went back from ${from} to ${end}`);
      this.#positions.set(shard, await this.#read(leader, topic, partition, from, end));
    });
  }

  /** Reads everything again from the start. Every record read before must still be there. */
  async readAgain(port: PortSource, topic: string, partitions: number): Promise<void> {
    await this.#forEachPartition(port, topic, partitions, async (leader, partition, { start, end }) => {
      const shard = `${topic}/${partition}`;
      this.#history.readingAgain(shard);
      await this.#read(leader, topic, partition, start, end);
      this.#history.expectAllAgain(shard);
    });
  }

  /** Rereads a random range. */
  async rereadRandomRange(port: PortSource, topic: string, partitions: number, random: Random): Promise<void> {
    await this.#forEachPartition(port, topic, partitions, async (leader, partition, { start, end }) => {
      const from = start + Math.floor(random.next() * Math.max(0, end - start - REREAD_RECORDS));
      await this.#read(leader, topic, partition, from, Math.min(end, from + REREAD_RECORDS));
    });
  }

  async #forEachPartition(
    port: PortSource,
    topic: string,
    partitions: number,
    visit: (leader: LeaderConnection, partition: number, offsets: { start: number; end: number }) => Promise<void>,
  ): Promise<void> {
    for (let partition = 0; partition < partitions; partition++) {
      const leader = new LeaderConnection(async () =>
        KafkaWire.open(typeof port === 'number' ? port : await port(topic, partition)),
      );
      try {
        const start = await leader.call((wire) => wire.listOffset(topic, partition, -2));
        const end = await leader.call((wire) => wire.listOffset(topic, partition, -1));
        const error = start.error === 0 ? end.error : start.error;
        if (error !== 0) throw new Error(`the offsets of ${topic}/${partition}: error ${error}`);
        await visit(leader, partition, { start: start.offset, end: end.offset });
      } finally {
        leader.close();
      }
    }
  }

  /** @returns the offset where it stopped: `end`, or later if a batch extends past it. */
  async #read(leader: LeaderConnection, topic: string, partition: number, start: number, end: number): Promise<number> {
    const shard = `${topic}/${partition}`;
    let next = start;
    while (next < end) {
      const bytes = Math.min(4 << 20, (end - next) * BYTES_PER_RECORD);
      const from = next;
      const { error, records } = await leader.call((wire) => wire.fetch(topic, partition, from, bytes));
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
      // records lost with their process leave a gap, which may have nothing after it yet
      let gone = this.#history.lostRangeEnd(shard, next);
      if (gone === undefined)
        throw new Error(`fetch of ${shard} at ${next} returned no records, although the end offset is ${end}`);
      // skip adjacent ranges too: there can be hundreds, and each empty fetch waits half a second
      for (; gone !== undefined; gone = this.#history.lostRangeEnd(shard, gone)) next = Math.min(gone, end);
    }
    return next;
  }
}

const NOT_LEADER = 6;
/** The retry limit. A moving shard gets its next owner quickly. */
const MAX_LEADER_CHANGES = 20;

/** A connection to the node that serves a partition, which follows it when it moves. */
class LeaderConnection {
  readonly #open: () => Promise<KafkaWire>;
  #wire: KafkaWire | undefined;

  constructor(open: () => Promise<KafkaWire>) {
    this.#open = open;
  }

  async call<T extends { readonly error: number }>(request: (wire: KafkaWire) => Promise<T>): Promise<T> {
    for (let moves = 0; ; moves++) {
      this.#wire ??= await this.#open();
      const answer = await request(this.#wire);
      if (answer.error !== NOT_LEADER || moves === MAX_LEADER_CHANGES) return answer;
      this.close();
      await sleep(100);
    }
  }

  close(): void {
    this.#wire?.close();
    this.#wire = undefined;
  }
}

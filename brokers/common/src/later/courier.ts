import { RobustError, type Shard, StorageError, type Topic } from '@robustmq/core';
import { mistakeIn } from '../coordinator/target.ts';
import { shardOf } from '../topics/partitioner.ts';
import { priorityShardOf } from '../topics/priority-shard.ts';
import { AuthorCheck } from './author-check.ts';
import { cronTimes } from './cron.ts';
import type { Due } from './due-heap.ts';
import { MAX_PARCELS, type Parcel } from './later-machine.ts';
import type { Address } from './later-records.ts';
import { messagesAt, type ReadMessage } from './read-messages.ts';
import type { ShardPort } from './shard-port.ts';
import { TopicRooms } from './topic-rooms.ts';

/** Of the messages that are in memory at once, and of one publication; one that is larger goes alone. */
const READ_BYTES = 2 * 1024 * 1024;
const PUBLICATION_BYTES = 256 * 1024;
const MOST_AT_ONCE = 1024;
/** Messages that are due together lie anywhere in the log: so many reads are on their way at once. */
const READERS = 4;
/** A topic that is known by its name only, and is not there, is waited for so long. */
const NAME_PATIENCE_MS = 60_000;

/** What goes to one shard. */
interface Load {
  readonly parcels: Parcel[];
  bytes: number;
}

/** Reads the messages that are due, finds their shards, and hands them to the machine in the order of their times. */
export class Courier {
  readonly #port: ShardPort;
  readonly #authors: AuthorCheck;
  readonly #waiting: Due[] = [];
  #isRunning = false;

  constructor(port: ShardPort) {
    this.#port = port;
    this.#authors = new AuthorCheck(port);
  }

  carry(due: readonly Due[]): void {
    this.#waiting.push(...due);
    if (!this.#isRunning) void this.#run();
  }

  /** What becomes due meanwhile shares the next reads and transactions: so it catches up when it is behind. */
  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiting.length > 0) await this.#carry(this.#waiting.splice(0, MOST_AT_ONCE));
    this.#isRunning = false;
  }

  /** In smaller pieces where the messages are large, or one of them can't be read. Never rejects. */
  async #carry(due: readonly Due[]): Promise<void> {
    const { signal, run } = this.#port;
    for (let at = 0, count = due.length; at < due.length && !signal.aborted; ) {
      const piece = due.slice(at, at + count);
      const read = await this.#read(piece).catch((error: unknown) => ({ error }));
      const mayPass = 'error' in read && read.error instanceof RobustError && read.error.retryable;
      if (read instanceof Map) await this.#handOn(piece, read);
      else if (mayPass || count === 1)
        for (const message of piece) await run({ type: 'postpone', message, error: read.error });
      else {
        count = Math.ceil(Math.min(count, piece.length) / 2);
        continue;
      }
      at += piece.length;
    }
  }

  /** @throws BATCH_TOO_LARGE when they are too much at once */
  async #read(due: readonly Due[]): Promise<Map<number, ReadMessage>> {
    const found = new Map<number, ReadMessage>();
    const offsets = due.map(({ offset }) => offset).sort((a, b) => a - b);
    const share = Math.ceil(offsets.length / READERS);
    let bytes = 0;
    const read = async (_: unknown, reader: number): Promise<void> => {
      const own = offsets.slice(reader * share, (reader + 1) * share);
      for await (const message of messagesAt(this.#port.shard, own, this.#port)) {
        bytes += message.bytes;
        if (bytes > READ_BYTES && due.length > 1) throw new StorageError('BATCH_TOO_LARGE', 'too much at once');
        found.set(message.offset, message);
      }
    };
    await Promise.all(Array.from({ length: READERS }, read));
    return found;
  }

  async #handOn(due: readonly Due[], read: ReadonlyMap<number, ReadMessage>): Promise<void> {
    const { run } = this.#port;
    const loads = new Map<Shard, Load>();
    const deleted = new Map<string, Promise<boolean>>();
    const rooms = new TopicRooms(this.#port.storage);
    for (const one of due) {
      const { offset } = one;
      const message = read.get(offset);
      if (message === undefined) {
        await run({ type: 'drop', offset });
        continue;
      }
      const { key, address } = message;
      const dueAt = address.cron === undefined ? message.dueAt : one.dueAt;
      try {
        const topic = this.#topicOf(address);
        if (topic === undefined) {
          if (!(await this.#isGone(message, deleted)))
            throw new StorageError('TOPIC_UNKNOWN', `no topic ${address.topic}`);
          await run({ type: 'drop', offset, key });
          continue;
        }
        if (!this.#authors.isAllowed(address)) {
          await run({ type: 'hold', offset, user: address.author?.name, topic: topic.name });
          this.#authors.held(address);
          continue;
        }
        const shard = this.#shardOf(topic, message);
        const reserving = rooms.reserve(topic, message.record);
        if (reserving !== undefined) await reserving;
        const load = loads.get(shard) ?? { parcels: [], bytes: 0 };
        load.parcels.push({ offset, key, dueAt, record: message.record, nextAfter: repetitionOf(address) });
        load.bytes += message.bytes;
        loads.set(shard, load);
        if (load.parcels.length < MAX_PARCELS && load.bytes < PUBLICATION_BYTES) continue;
        loads.delete(shard);
        await run({ type: 'deliver', shard, parcels: load.parcels });
      } catch (error) {
        await run({ type: 'postpone', message: { offset, dueAt }, error });
      }
    }
    for (const [shard, { parcels }] of loads) await run({ type: 'deliver', shard, parcels });
  }

  #topicOf({ topic, topicId }: Address): Topic | undefined {
    const { storage } = this.#port;
    return topicId === undefined ? storage.topic(topic) : storage.topicById(topicId);
  }

  /** A node may hear of a topic later than of messages for it. */
  async #isGone({ address, dueAt }: ReadMessage, asked: Map<string, Promise<boolean>>): Promise<boolean> {
    const { storage, clock } = this.#port;
    const { topicId } = address;
    if (topicId === undefined || storage.isDeleted === undefined) return clock.wall() > dueAt + NAME_PATIENCE_MS;
    const answer = asked.get(topicId) ?? storage.isDeleted(topicId);
    asked.set(topicId, answer);
    return answer;
  }

  /** @throws why the shard would refuse it: then it would take the others along */
  #shardOf(topic: Topic, { address, record }: ReadMessage): Shard {
    const index =
      priorityShardOf(topic, record) ?? address.shard ?? (record.key === null ? 0 : shardOf(record.key, topic.shards));
    const shard = this.#port.storage.shard(topic, index % topic.shards);
    const refusal = shard.unavailable ?? mistakeIn({ shard, record: { ...record, timestamp: 0 } });
    if (refusal !== undefined) throw refusal;
    return shard;
  }
}

/** @throws INVALID_ARGUMENT where this node does not know its time zone: here that holds up no other message */
function repetitionOf({ cron, timeZone }: Address): Parcel['nextAfter'] {
  return cron === undefined ? undefined : cronTimes(cron, timeZone);
}

/** Deletes the topic of a deleted queue once its records are no longer needed: with the queue if possible, or later. */

import { Queues } from '@robustmq/broker-common/internal/queue';
import { endOfTopic, LEFTOVER_ANNOTATION, TEMPORARY_ANNOTATION } from '@robustmq/broker-common/internal/topics';
import { type BrokerContext, isStorageError, type Topic } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import { Backoff, Semaphore, settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import { type DeleteOptions, getTopicHold } from '@robustmq/core/internal/settings';
import { firstOwed } from './trimming.ts';

/** How long the deletion of a queue waits for the topic's shards and readers. Without an answer, the topic stays. */
const ANSWER_TIMEOUT_MS = 5000;
const FIRST_CHECK_MS = 1000;
const MAX_CHECK_INTERVAL_MS = 600_000;
const MAX_CONCURRENT_CHECKS = 32;

type Context = Pick<BrokerContext, 'storage' | 'clock' | 'logger' | 'node'>;

export class LeftoverTopics {
  readonly #ctx: Context;
  readonly #signal: AbortSignal;
  readonly #checks = new Semaphore(MAX_CONCURRENT_CHECKS);
  /** By topic id. Each has a controller of its own, since a signal is slow with thousands of listeners. */
  readonly #watched = new Map<string, AbortController>();

  constructor(ctx: Context, signal: AbortSignal) {
    this.#ctx = ctx;
    this.#signal = signal;
    signal.addEventListener('abort', () => {
      for (const watch of this.#watched.values()) watch.abort();
    });
  }

  /**
   * Deletes the topic of a queue that is being deleted, unless its records are needed.
   * @returns the annotations for a topic that stays
   */
  async deleteWithQueue(topic: Topic): Promise<Readonly<Record<string, string | null>> | undefined> {
    const { storage, clock, logger } = this.#ctx;
    if (this.#isKept(topic)) return { [LEFTOVER_ANNOTATION]: null };
    let written = '';
    const ask = async (): Promise<boolean> => {
      written = await this.#written(topic);
      return await this.#isNeeded(topic);
    };
    const isNeeded = ask().catch(() => true);
    if (!(await settlesWithin(clock, ANSWER_TIMEOUT_MS, isNeeded)) || (await isNeeded))
      return { [LEFTOVER_ANNOTATION]: written };
    try {
      await storage.deleteTopic(topic.name, optionsFor(topic));
      return undefined;
    } catch (err) {
      if (isStorageError(err, 'TOPIC_PROTECTED')) return { [LEFTOVER_ANNOTATION]: null };
      if (!isStorageError(err, 'BACKPRESSURE')) throw err;
      const about = { err, topic: topic.name };
      logger.warn(about, 'the topic of a deleted AMQP queue is kept, because its table cannot catch up');
      return { [LEFTOVER_ANNOTATION]: written };
    }
  }

  /** Call it on every node, for each topic and each of its changes. */
  changed({ id }: Topic): void {
    const watch = this.#watched.get(id);
    if (this.#leftover(id) === undefined) {
      watch?.abort();
      this.#watched.delete(id);
    } else if (watch === undefined && !this.#signal.aborted) void this.#watch(id);
  }

  /** Never rejects. */
  async #watch(id: string): Promise<void> {
    const { clock, logger } = this.#ctx;
    const watch = new AbortController();
    const { signal } = watch;
    this.#watched.set(id, watch);
    for (const backoff = new Backoff(FIRST_CHECK_MS, MAX_CHECK_INTERVAL_MS); !signal.aborted;) {
      await sleep({ clock, signal }, backoff.next());
      await this.#checks
        .run(() => this.#check(id), signal)
        .catch((err: unknown) => logger.debug({ err }, 'the topic of a deleted AMQP queue cannot be deleted yet'));
    }
  }

  async #check(id: string): Promise<void> {
    const { storage, node } = this.#ctx;
    const topic = this.#leftover(id);
    if (topic === undefined || storage.ownerOf(topic, 0).node !== node.id) return;
    const before = topic.annotations?.[LEFTOVER_ANNOTATION];
    const isKept = this.#isKept(topic);
    const isNeeded = isKept || (await this.#isNeeded(topic));
    const written = await this.#written(topic);
    // a queue may be declared on the topic at any time
    if (storage.topicById(id) !== topic) return;
    // a topic that has been written to since is in use
    if (isKept || (before !== '' && before !== written))
      await storage.alterTopic(topic.name, { annotations: { [LEFTOVER_ANNOTATION]: null } });
    else if (!isNeeded) {
      const options: DeleteOptions = { ...optionsFor(topic), ifUnchanged: true };
      await storage.deleteTopic(topic.name, options);
    } else if (before === '') await storage.alterTopic(topic.name, { annotations: { [LEFTOVER_ANNOTATION]: written } });
  }

  #isKept(topic: Topic): boolean {
    return topic.settings.protected === true || endOfTopic(this.#ctx.storage, topic) === 'never';
  }

  #leftover(id: string): Topic | undefined {
    const topic = this.#ctx.storage.topicById(id);
    return topic?.annotations?.[LEFTOVER_ANNOTATION] !== undefined && getTopicHold(topic) === undefined
      ? topic
      : undefined;
  }

  async #isNeeded(topic: Topic): Promise<boolean> {
    const { storage } = this.#ctx;
    const waitsForRetention = endOfTopic(storage, topic) === 'when-empty';
    let hasHadRecords = false;
    const answers = storage.shards(topic).map(async (shard) => {
      const offsets = await shard.offsets();
      hasHadRecords ||= offsets.committed > 0;
      if (lagFrom(offsets.logStart, offsets) === 0) return false;
      return waitsForRetention || (await firstOwed(storage, shard, offsets.committed)) !== undefined;
    });
    if ((await Promise.all(answers)).includes(true)) return true;
    const queues = Queues.of(storage);
    return hasHadRecords && queues !== undefined && (await queues.unfinishedLetters.mayReturnTo(topic));
  }

  async #written(topic: Topic): Promise<string> {
    const all = await Promise.all(this.#ctx.storage.shards(topic).map((shard) => shard.offsets()));
    // an undo counts as a write, or a restored topic would be deleted again
    return String(all.reduce((sum, { committed }) => sum + committed, topic.undo?.turn ?? 0));
  }
}

/** Nobody wants a temporary queue back. */
function optionsFor({ annotations }: Topic): DeleteOptions {
  return { isFinal: annotations?.[TEMPORARY_ANNOTATION] !== undefined };
}

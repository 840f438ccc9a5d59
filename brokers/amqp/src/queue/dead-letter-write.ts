/** One attempt to store a batch of a topic-backed queue's dead letters in their target queues. */

import type { Steps } from '@robustmq/broker-common/internal/net';
import type { Forwarded } from '@robustmq/broker-common/internal/queue';
import { validateRecord } from '@robustmq/broker-common/internal/state';
import { RobustError, type Shard, StorageError } from '@robustmq/core';
import type { PublishSink } from '../model/port.ts';
import type { DeadLetterTarget } from '../model/stored-queue.ts';
import { toRecord } from '../record/record.ts';
import type { QueueServices } from './backing.ts';
import { enqueueDeadLetter } from './dead-letters.ts';
import type { DeadLetter } from './death.ts';
import { InFlight } from './in-flight.ts';
import { refusesWhenFull, rulesOf } from './rules.ts';
import type { QueueSpec } from './spec.ts';
import { TargetCapacity } from './target-capacity.ts';
import { progressOf, shardFor, topicOfQueue, withKeyFor } from './topics.ts';

/** A dead letter for all its targets, or for one of them. */
export interface Copy extends DeadLetter {
  /** The position of the original message. */
  readonly shard: Shard;
  readonly offset: number;
  /** Identifies the targets. */
  readonly key: string;
  /** The write can finish the original message too. Otherwise the copy has one target, which must confirm it. */
  readonly isAtomic: boolean;
  /** `blocked`: the targets accept nothing for now. `invalid`: they refuse this message, but may accept others. */
  outcome: 'stored' | 'blocked' | 'invalid';
}

export interface DeadLetterSource {
  readonly shared: QueueServices;
  readonly spec: QueueSpec;
  /** Tracks the copies whose outcome is ignored. */
  readonly letters: InFlight;
  storeProgress(): Promise<void>;
  logFailure(error: unknown): void;
}

interface Admitted {
  readonly copy: Copy;
  readonly records: Forwarded['letters'];
  /** The targets that have no record: full and in-memory ones. */
  readonly others: readonly DeadLetterTarget[];
}

/** Sets the outcome of each copy that is not blocked. Never rejects. */
export async function writeDeadLetters(source: DeadLetterSource, copies: readonly Copy[]): Promise<void> {
  const { budget } = source.shared;
  const left = new Set(copies);
  try {
    while (left.size > 0) {
      const batch = await budget.run(admit(source, left));
      if (batch.every(({ copy }) => copy.isAtomic)) await forward(source, batch);
      else await budget.run(enqueue(source, batch));
      if (batch.some(({ copy }) => copy.outcome === 'blocked')) return;
    }
  } catch (error) {
    source.logFailure(error);
  }
}

/** Takes copies from `left` until a target has to be counted again, or the next copy needs the other kind of write. */
function* admit(source: DeadLetterSource, left: Set<Copy>): Steps<Admitted[]> {
  const { shared, spec } = source;
  const capacity = new TargetCapacity();
  const batch: Admitted[] = [];
  for (const copy of left) {
    const { message, targets } = copy;
    if (batch[0]?.copy.isAtomic === !copy.isAtomic) break;
    const full = yield* capacity.reserve(copy);
    if (full === undefined) break;
    left.delete(copy);
    if (spec.rules.isAtLeastOnce && neverFits(copy)) {
      shared.losses.deadLetterHeld(spec.identity, 'it exceeds the byte limit of a target queue');
      copy.outcome = 'invalid';
    } else if (spec.rules.isAtLeastOnce && full.length > 0) {
      shared.losses.deadLetterHeld(spec.identity, `the queue '${full[0]?.identity.name}' is full`);
      for (const later of left) if (later.key === copy.key) left.delete(later);
    } else {
      const isWritten = (target: DeadLetterTarget): boolean =>
        target.identity.node === undefined && !full.includes(target);
      try {
        const records = yield* recordsOf(shared, { message, targets: targets.filter(isWritten) });
        batch.push({ copy, records, others: targets.filter((target) => !isWritten(target)) });
      } catch (error) {
        source.logFailure(error);
        copy.outcome = 'invalid';
      }
    }
    yield;
  }
  return batch;
}

function neverFits({ message, targets }: DeadLetter): boolean {
  return targets
    .map(({ identity }) => rulesOf(identity))
    .some((rules) => refusesWhenFull(rules) && message.body.length > rules.maxBytes);
}

/** @throws the error with which one of the targets rejects the dead letter */
function* recordsOf(shared: QueueServices, { message, targets }: DeadLetter): Steps<Forwarded['letters']> {
  const { storage, clock } = shared;
  const letters: Forwarded['letters'][number][] = [];
  for (const { identity, delayed } of targets) {
    if (delayed !== undefined) {
      const errors: unknown[] = [];
      yield delayed(message).then(
        (letter) => letters.push(letter),
        (error: unknown) => errors.push(error),
      );
      if (errors.length > 0) throw errors[0];
      continue;
    }
    const topic = storage.topic(topicOfQueue(identity));
    if (topic === undefined) throw new StorageError('TOPIC_UNKNOWN', `the queue ${identity.name} has no topic`);
    const shard = shardFor(storage, topic, { identity, rules: rulesOf(identity) }, message);
    const letter = { shard, record: withKeyFor(shared, shard.topic, toRecord(message, identity.name, clock.wall())) };
    const invalid = validateRecord(letter);
    if (invalid !== undefined) throw invalid;
    letters.push(letter);
    yield;
  }
  return letters;
}

/**
 * Writes the records and finishes the original messages in one transaction. In-memory queues get their dead letters
 * afterwards. So do full queues, which apply their `x-overflow` to them.
 */
async function forward(source: DeadLetterSource, batch: readonly Admitted[]): Promise<void> {
  const { shared, spec } = source;
  const written = batch.filter(({ records }) => records.length > 0);
  // a message must be stored as unfinished before the progress log can mark it finished
  if (written.length > 0) await source.storeProgress();
  const forwardFrom = async ([shard, all]: [Shard, Admitted[]]): Promise<void> => {
    const messages = all.map(({ copy, records }) => ({ offset: copy.offset, letters: records }));
    const { ended, error } = await progressOf(shared, spec.identity).forward(shard, messages);
    // a target that filled up after it was counted is counted again by the next attempt
    if (error !== undefined && !(error instanceof RobustError && error.code === 'QUEUE_FULL')) source.logFailure(error);
    const isEnded = new Set(ended);
    for (const { copy } of all) if (isEnded.has(copy.offset)) copy.outcome = 'stored';
  };
  await Promise.all([...Map.groupBy(written, ({ copy }) => copy.shard)].map(forwardFrom));
  for (const { copy, records, others } of batch) {
    if (records.length === 0) copy.outcome = 'stored';
    if (copy.outcome === 'stored') await shared.budget.run(enqueueDeadLetter(copy.message, others, source.letters));
  }
}

/** Publishes the copies, and waits for their confirms. */
function* enqueue({ shared, spec }: DeadLetterSource, batch: readonly Admitted[]): Steps {
  const confirms = new InFlight();
  for (const { copy, records } of batch)
    for (const { identity, queue, delayed } of copy.targets) {
      const mayDrop = !spec.rules.isAtLeastOnce && records.length === 0;
      const published: PublishSink['published'] = (_, outcome) => {
        if (outcome === 'stored' || mayDrop) copy.outcome = 'stored';
        else if (outcome !== 'refused' || delayed) copy.outcome = 'invalid';
        if (copy.outcome === 'stored') return;
        const why = typeof outcome === 'string' ? `the queue '${identity.name}' has refused it` : outcome.message;
        shared.losses.deadLetterHeld(spec.identity, why);
      };
      yield queue.enqueue(copy.message, confirms, confirms.add({ published }, 0));
    }
  yield confirms.settled();
}

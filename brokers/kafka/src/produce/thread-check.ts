import { hasSchema } from '@robustmq/broker-common/internal/schemas';
import type { Topic } from '@robustmq/core';
import type { RecordTimes } from '@robustmq/core/internal/batch';
import type { RequestContext } from '../api/api.ts';
import { isFailure } from '../api/partition.ts';
import type { KafkaFailure } from '../storage-errors.ts';
import { checkHeader } from './check-header.ts';
import { isCompressed, isTrusted } from './check-records.ts';

/** For less work, the event loop spends more on the handover than on the checks. */
export const MIN_THREAD_WORK: number = 128 * 1024;
const COMPRESSED_WEIGHT = 16;

interface TopicBatches {
  readonly partitionData: readonly { readonly records: Buffer | null }[];
}

/** What a thread saves the event loop, in bytes of an uncompressed batch. Those are worth only a spare core. */
export function workOf(batch: Buffer, { services }: RequestContext): number {
  if (isCompressed(batch)) return COMPRESSED_WEIGHT * batch.length;
  return services.validation.hasSpareCores ? batch.length : 0;
}

/**
 * A request whose buffer visits a validation thread. That detaches all views of the buffer, so the request's batches
 * must be taken from here afterwards. They are numbered in the order of the request.
 */
export class ThreadCheck {
  /** The start and the length of each batch. */
  readonly #places: number[] = [];
  #memory: ArrayBuffer | undefined;
  #times: readonly number[] = [];
  #loss: unknown;

  /**
   * @param found the topic of each entry of `topics`
   * @returns undefined if the buffer stays. The promise never rejects
   */
  start(
    topics: readonly TopicBatches[],
    found: readonly (Topic | KafkaFailure)[],
    context: RequestContext,
  ): Promise<void> | undefined {
    const memory = context.frameMemory;
    if (memory === undefined) return undefined;
    const ranges: number[] = [];
    let work = 0;
    for (const [at, { partitionData }] of topics.entries())
      for (const { records } of partitionData) {
        const isSent = records !== null && suitsThread(records, found[at], context);
        this.#places.push(records?.byteOffset ?? 0, records?.length ?? 0);
        ranges.push(isSent ? records.byteOffset : 0, isSent ? records.length : 0);
        if (isSent) work += workOf(records, context);
      }
    if (work < MIN_THREAD_WORK) return undefined;
    return context.services.validation.validate({ memory, ranges })?.then(
      (validated) => {
        this.#memory = validated.memory;
        this.#times = validated.times;
        context.frameReturned(validated.memory);
      },
      (error: unknown) => {
        this.#loss = error;
      },
    );
  }

  /** Undefined if the buffer has not left. @throws if its thread has failed */
  batch(number: number): Buffer | undefined {
    if (this.#loss !== undefined) throw this.#loss;
    return this.#memory && Buffer.from(this.#memory, this.#places[2 * number], this.#places[2 * number + 1]);
  }

  /** Undefined unless the thread has found the batch's CRC and records valid. */
  times(number: number): RecordTimes | undefined {
    const [min = Number.NaN, max = Number.NaN] = [this.#times[2 * number], this.#times[2 * number + 1]];
    return Number.isNaN(min) ? undefined : { min, max };
  }
}

function suitsThread(batch: Buffer, topic: Topic | KafkaFailure | undefined, context: RequestContext): boolean {
  if (topic === undefined || isFailure(topic) || batch.length > topic.settings.maxMessageBytes) return false;
  // a schema check needs the decompressed records
  return !hasSchema(topic) && !isTrusted(batch, context) && checkHeader(batch, context.version) === undefined;
}

import { ERRORS } from '../error-codes.ts';

/** An idempotent producer has at most five batches in flight for a partition. */
const MAX_LATER_BATCHES = 4;
const MAX_PARTITIONS = 1024;
const RETRIED_ERRORS: ReadonlySet<number> = new Set([
  ERRORS.REQUEST_TIMED_OUT,
  ERRORS.NOT_ENOUGH_REPLICAS,
  ERRORS.NOT_LEADER_OR_FOLLOWER,
  ERRORS.LEADER_NOT_AVAILABLE,
  ERRORS.KAFKA_STORAGE_ERROR,
]);

/**
 * The partitions in which a connection's producer has to resend a batch. The batches in flight behind that one have a
 * sequence gap, and get an error that is retried too. After a timeout or a disconnect, librdkafka before 2.3 would
 * treat OUT_OF_ORDER_SEQUENCE_NUMBER as fatal (https://github.com/confluentinc/librdkafka/pull/4438).
 */
export class RecentFailures {
  /** How many more gaps each partition's last failure can explain. */
  #expectedGaps: Map<string, number> | undefined;

  /** Records the result of a batch. @returns the error code to send */
  codeFor(partition: string, code: number): number {
    this.#expectedGaps ??= new Map();
    if (RETRIED_ERRORS.has(code)) {
      if (this.#expectedGaps.size >= MAX_PARTITIONS) this.#expectedGaps.clear();
      this.#expectedGaps.set(partition, MAX_LATER_BATCHES);
    }
    const expected = this.#expectedGaps.get(partition) ?? 0;
    if (code !== ERRORS.OUT_OF_ORDER_SEQUENCE_NUMBER || expected === 0) return code;
    this.#expectedGaps.set(partition, expected - 1);
    return ERRORS.NOT_ENOUGH_REPLICAS;
  }
}

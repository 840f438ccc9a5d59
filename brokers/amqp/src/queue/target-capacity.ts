import type { Steps } from '@robustmq/broker-common/internal/net';
import type { AppendCapacity } from '@robustmq/core';
import type { QueueCounts } from '../model/port.ts';
import type { DeadLetterTarget } from '../model/stored-queue.ts';
import type { DeadLetter } from './death.ts';
import { type QueueRules, refusesWhenFull, rulesOf } from './rules.ts';

/** What still fits in a queue. As in RabbitMQ, the dead letters that `at-least-once` holds count towards its limits. */
export function capacityOf(rules: QueueRules, { messages, bytes = 0, held }: QueueCounts): AppendCapacity {
  const kept = (rules.isAtLeastOnce && held) || { count: 0, bytes: 0 };
  return { records: rules.maxLength - messages - kept.count, bytes: rules.maxBytes - bytes - kept.bytes };
}

interface Capacity {
  records: number;
  bytes: number;
  /** True once a dead letter of the current write has reserved part of this capacity. */
  isReserved: boolean;
}

/**
 * Tracks the capacity of `reject-publish` queues during one write of dead letters. That write goes straight to their
 * topics, and so bypasses their own check.
 */
export class TargetCapacity {
  readonly #capacities = new Map<string, Capacity | { readonly error: unknown }>();

  /**
   * Reserves capacity for the dead letter in each of its targets.
   * @returns the targets that are full; undefined if earlier dead letters of this write would fill a target, which must
   * then be counted again
   * @throws the error from counting a target
   */
  *reserve({ message, targets }: DeadLetter): Steps<DeadLetterTarget[] | undefined> {
    const full: DeadLetterTarget[] = [];
    for (const target of targets) {
      const capacity = yield* this.#capacityOf(target);
      if (capacity === undefined) continue;
      if (capacity.records > 0 && capacity.bytes >= message.body.length) {
        capacity.records--;
        capacity.bytes -= message.body.length;
        capacity.isReserved = true;
      } else if (capacity.isReserved) return undefined;
      else full.push(target);
    }
    return full;
  }

  *#capacityOf({ identity, queue, delayed }: DeadLetterTarget): Steps<Capacity | undefined> {
    if (identity.node !== undefined || delayed) return undefined;
    if (!this.#capacities.has(identity.id)) {
      const rules = rulesOf(identity);
      if (!refusesWhenFull(rules)) return undefined;
      yield queue.counts({ isUse: false, afterTransactions: true }).then(
        (counts) => this.#capacities.set(identity.id, { ...capacityOf(rules, counts), isReserved: false }),
        (error: unknown) => this.#capacities.set(identity.id, { error }),
      );
    }
    const capacity = this.#capacities.get(identity.id);
    if (capacity !== undefined && 'error' in capacity) throw capacity.error;
    return capacity;
  }
}

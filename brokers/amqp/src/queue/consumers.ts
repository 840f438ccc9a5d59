import { AmqpError } from '../errors.ts';
import type { Consumer } from '../model/port.ts';
import { Arguments } from './rules.ts';
import type { QueueSpec } from './spec.ts';

export interface ConsumerEntry {
  readonly consumer: Consumer;
  readonly priority: number;
  /** The consumer has called `pump` at least once. */
  isStarted: boolean;
}

/** The consumers of a queue, served round-robin within each priority. */
export class Consumers {
  readonly #spec: QueueSpec;
  /** All consumers, in subscription order. */
  readonly #entries = new Set<ConsumerEntry>();
  /**
   * The consumers grouped by priority, highest first. `seats` holds a group's consumers, and `turn` is its round-robin
   * position.
   */
  readonly #priorityGroups: { readonly priority: number; readonly seats: ConsumerEntry[]; turn: number }[] = [];

  constructor(spec: QueueSpec) {
    this.#spec = spec;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** @throws ACCESS_REFUSED, PRECONDITION_FAILED */
  add(consumer: Consumer): ConsumerEntry {
    const { identity, rules } = this.#spec;
    const where = `queue '${identity.name}' in vhost '${identity.vhost}'`;
    const priority = new Arguments(consumer.arguments, where).integer('x-priority') ?? 0;
    const [first] = this.#entries;
    const isTaken = consumer.exclusive && (first !== undefined || rules.hasSingleActiveConsumer);
    if (isTaken || first?.consumer.exclusive === true)
      throw new AmqpError('ACCESS_REFUSED', `${where} in exclusive use`);
    const entry = { consumer, priority, isStarted: false };
    this.#entries.add(entry);
    const group = this.#priorityGroups.find((each) => each.priority === priority);
    if (group !== undefined) group.seats.push(entry);
    else {
      this.#priorityGroups.push({ priority, seats: [entry], turn: 0 });
      this.#priorityGroups.sort((a, b) => b.priority - a.priority);
    }
    return entry;
  }

  /** @returns false if the consumer was already removed */
  delete(entry: ConsumerEntry): boolean {
    const group = this.#priorityGroups.find(({ priority }) => priority === entry.priority);
    if (!this.#entries.delete(entry) || group === undefined) return false;
    const at = group.seats.indexOf(entry);
    group.seats.splice(at, 1);
    if (at < group.turn) group.turn--;
    if (group.seats.length === 0) this.#priorityGroups.splice(this.#priorityGroups.indexOf(group), 1);
    return true;
  }

  /** The consumer that gets the next message. With `isTaken`, the round-robin position advances. */
  next(isTaken: boolean): Consumer | undefined {
    if (this.#spec.rules.hasSingleActiveConsumer) {
      const [active] = this.#entries;
      return active !== undefined && isReady(active) ? active.consumer : undefined;
    }
    for (const group of this.#priorityGroups) {
      const { seats } = group;
      for (let tried = 0; tried < seats.length; tried++) {
        const at = (group.turn + tried) % seats.length;
        const entry = seats[at];
        if (entry === undefined || !isReady(entry)) continue;
        if (isTaken) group.turn = at + 1;
        return entry.consumer;
      }
    }
    return undefined;
  }
}

function isReady({ isStarted, consumer }: ConsumerEntry): boolean {
  return isStarted && consumer.credit() > 0;
}

import type { CheckedRecord, SchemaClient, Topic } from '@robustmq/core';
import type { SchemaViolation } from '@robustmq/core/internal/broker';
import { JOB_LIMITS } from './payload-jobs.ts';
import { clientKey } from './thread.ts';

type FindViolations = (
  topic: Topic,
  records: readonly CheckedRecord[],
  client: SchemaClient | undefined,
) => Promise<SchemaViolation[]>;

interface Group {
  readonly topic: Topic;
  readonly client: SchemaClient | undefined;
  readonly records: CheckedRecord[];
  readonly resolvers: ((violations: SchemaViolation[] | Promise<SchemaViolation[]>) => void)[];
}

/**
 * Checks the single records that a client sends to a topic in one event loop iteration together, because a job for the
 * worker costs far more than a record in it.
 */
export class SharedChecks {
  readonly #find: FindViolations;
  readonly #open = new Map<string, Group>();

  constructor(find: FindViolations) {
    this.#find = find;
  }

  check(topic: Topic, record: CheckedRecord, client: SchemaClient | undefined): Promise<SchemaViolation[]> {
    const { records, resolvers } = this.#groupFor(topic, client);
    records.push(record);
    return new Promise((resolve) => resolvers.push(resolve));
  }

  #groupFor(topic: Topic, client: SchemaClient | undefined): Group {
    const key = `${topic.name}\n${clientKey(client)}`;
    const open = this.#open.get(key);
    if (open?.topic === topic && open.records.length < JOB_LIMITS.payloads) return open;
    const group: Group = { topic, client, records: [], resolvers: [] };
    this.#open.set(key, group);
    setImmediate(() => {
      this.#open.delete(key);
      void this.#run(group);
    });
    return group;
  }

  /** One record can make a whole job fail or time out, so a record is refused only by a check of its own. */
  async #run({ topic, client, records, resolvers }: Group): Promise<void> {
    const violations = records.length > 1 ? await this.#find(topic, records, client).catch(() => undefined) : undefined;
    const suspects = violations && new Set(violations.map(({ index }) => index));
    for (const [at, record] of records.entries())
      resolvers[at]?.(suspects?.has(at) === false ? [] : this.#find(topic, [record], client));
  }
}

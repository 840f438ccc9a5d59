/** Commits, fetches and deletes the offsets of consumer groups. */
import { OffsetCommit, OffsetDelete, OffsetFetch } from './apis.ts';
import { type Client, errorIn, errorName } from './client.ts';
import { type Partition, type StepOf, TOPICS } from './generator.ts';
import type { Identity } from './members.ts';

export class Offsets {
  readonly #client: Client;
  /**
   * By `group topic/partition`: the first transactional id that sent an offset, and whether another writer followed.
   */
  readonly #writers = new Map<string, { first: string; isOverwritten: boolean }>();

  constructor(client: Client) {
    this.#client = client;
  }

  async commit(step: StepOf<'commit'>, identity: Identity): Promise<string> {
    this.noteWriter(step);
    const request = {
      ...identity,
      generationIdOrMemberEpoch: identity.generationId,
      topics: offsetsOf(this.#client, step),
    };
    return errorIn(await this.#client.call({ group: step.group }, OffsetCommit, request));
  }

  noteWriter({ group, topic, partition }: Partition & { group: string }, transaction?: string): void {
    const key = `${group} ${topic}/${partition}`;
    const writers = this.#writers.get(key);
    if (writers !== undefined) writers.isOverwritten ||= writers.first !== transaction;
    else if (transaction !== undefined) this.#writers.set(key, { first: transaction, isOverwritten: false });
  }

  /**
   * An intended difference from Kafka: an offset that has overwritten a transaction's pending offset is stable here
   * before that transaction ends.
   */
  async fetch({ group, isAll, requireStable }: StepOf<'fetchOffsets'>): Promise<string> {
    const offsets = await this.#fetch(group, isAll, requireStable);
    const overwritten = [...offsets.keys()].filter((key) => this.#writers.get(`${group} ${key}`)?.isOverwritten);
    if (overwritten.length > 0)
      for (const [key, offset] of await this.#fetch(group, isAll, false))
        if (overwritten.includes(key)) offsets.set(key, offset);
    return [...offsets]
      .map((entry) => entry.join('='))
      .toSorted()
      .join();
  }

  async delete({ group, topic, partition }: StepOf<'deleteOffset'>): Promise<string> {
    const topics = [{ name: this.#client.fullName(topic), partitions: [{ partitionIndex: partition }] }];
    return errorIn(await this.#client.call({ group }, OffsetDelete, { groupId: this.#client.fullName(group), topics }));
  }

  async #fetch(group: string, isAll: boolean, requireStable: boolean): Promise<Map<string, string>> {
    const client = this.#client;
    const topics = isAll ? null : TOPICS.map((topic) => ({ name: client.fullName(topic), partitionIndexes: [0, 1] }));
    const response = await client.call({ group }, OffsetFetch, {
      groupId: client.fullName(group),
      topics,
      groups: [],
      requireStable,
    });
    const offsets = new Map([['error', errorName(response.errorCode)]]);
    for (const { name, partitions } of response.topics)
      for (const { partitionIndex, errorCode, committedOffset, metadata } of partitions)
        offsets.set(
          `${client.shortName(name)}/${partitionIndex}`,
          errorCode === 0 ? `${committedOffset}${metadata}` : errorName(errorCode),
        );
    return offsets;
  }
}

export function offsetsOf(client: Client, { topic, partition, offset }: Partition & { offset: number }) {
  const partitions = [{ partitionIndex: partition, committedOffset: offset, committedMetadata: `m${offset}` }];
  return [{ name: client.fullName(topic), partitions }];
}

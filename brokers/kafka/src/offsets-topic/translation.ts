/**
 * Translates batches of `__groups` into batches of `__consumer_offsets`, for one client. A record keeps its offset and
 * timestamp. Records that Kafka has no equivalent for leave gaps, as compaction does. Among them are the offsets of
 * open transactions: the coordinator writes an ordinary commit when the transaction commits.
 */

import type { StateRecord } from '@robustmq/broker-common/internal/state';
import { filteredName } from '@robustmq/broker-common/internal/topics';
import { encodeBatch, patchOffsetAndEpoch, type RecordToWrite } from '@robustmq/core';
import type { RecordCursor } from '@robustmq/core/internal/batch';
import type { RequestContext } from '../api/api.ts';
import { committedIn } from '../filtered/filtered-topics.ts';
import type { BatchMapper } from '../filtered/topic-view.ts';
import { type ReadRecord, readRecord, type StoredMember, topicOfTombstone } from '../groups/records.ts';
import { clientGroup } from '../tenant.ts';
import { groupKey, groupValue, offsetKey, offsetValue } from './format.ts';

type KeyValue = Pick<RecordToWrite, 'key' | 'value'>;
type RecordOfKind<Kind> = Extract<ReadRecord, { kind: Kind }>;

/** Records with consecutive offsets. */
interface Run {
  readonly baseOffset: number;
  readonly records: RecordToWrite[];
}

export class OffsetsTranslation implements BatchMapper {
  readonly #context: RequestContext;
  /** What the client was allowed to describe during this Fetch. */
  readonly #allowed = { group: new Set<string>(), topic: new Set<string>() };

  constructor(context: RequestContext) {
    this.#context = context;
  }

  /**
   * Identifies the reader by its connection. Another client may see different records, and so may this one when it
   * reconnects with more permissions.
   */
  get audience(): object {
    return this.#context.identity;
  }

  async map(_batch: Uint8Array, cursor: RecordCursor, from: number): Promise<readonly Uint8Array[]> {
    // a group's members precede its head in the same batch, possibly below `from`
    const members = new Map<string, Map<string, StoredMember>>();
    const runs: Run[] = [];
    while (cursor.next()) {
      const turn = this.#context.pace.step(cursor.steps);
      if (turn !== undefined) await turn;
      const { offset, timestamp, key, value } = cursor;
      if (key === null) continue;
      const stored = { key: Buffer.from(key).toString(), value, headers: cursor.headers() };
      const record = readRecord(stored);
      if (record.kind === 'member') noteMember(members, record);
      if (offset < from) continue;
      const translated = this.#translate(record, stored, members.get(record.group), timestamp);
      if (translated === undefined) continue;
      const run = runs.at(-1);
      const next = { ...translated, timestamp };
      if (run !== undefined && run.baseOffset + run.records.length === offset) run.records.push(next);
      else runs.push({ baseOffset: offset, records: [next] });
    }
    return runs.map(({ baseOffset, records }) => {
      const batch = encodeBatch(records);
      patchOffsetAndEpoch(batch, baseOffset, cursor.header.leaderEpoch);
      return batch;
    });
  }

  isRevoked(): boolean {
    const isDenied = (type: 'group' | 'topic'): boolean =>
      [...this.#allowed[type]].some((name) => !this.#wouldAllow(type, name));
    return isDenied('group') || isDenied('topic');
  }

  #translate(
    record: ReadRecord,
    stored: StateRecord,
    members: ReadonlyMap<string, StoredMember> | undefined,
    timestamp: number,
  ): KeyValue | undefined {
    if (record.kind !== 'offset' && record.kind !== 'head') return undefined;
    const group = clientGroup(this.#context.principal, record.group);
    if (group === undefined || !this.#mayDescribe('group', group)) return undefined;
    try {
      if (record.kind === 'offset') return this.#translateCommit(group, record, stored);
      const { head } = record;
      // Kafka has no such record for a group that never had members or that uses the consumer protocol
      if (head?.generation === 0 || head?.consumer !== undefined) return undefined;
      const current = [...(members ?? [])].filter(([, { generation }]) => generation === head?.generation);
      return { key: groupKey(group), value: head && groupValue(head, current, timestamp) };
    } catch (err) {
      // For example, a string of more than 32,767 bytes. The record is skipped, because one group must not block the
      // partition for its readers.
      if (!(err instanceof RangeError)) throw err;
      this.#context.logger.warn({ group, err }, 'a record does not fit the format of __consumer_offsets');
      return undefined;
    }
  }

  /**
   * For a deleted topic only tombstones are served. As in OffsetFetch, the client must be allowed to describe the
   * topic.
   */
  #translateCommit(
    group: string,
    { topicId, partition, committed }: RecordOfKind<'offset'>,
    stored: StateRecord,
  ): KeyValue | undefined {
    const topic = committedIn(this.#context.services.storage, topicId)?.topic.name ?? topicOfTombstone(stored);
    if (topic === undefined || !this.#mayDescribe('topic', topic)) return undefined;
    const name = topic + (filteredName(topicId)?.suffix ?? '');
    return { key: offsetKey(group, name, partition), value: committed && offsetValue(committed) };
  }

  #mayDescribe(type: 'group' | 'topic', name: string): boolean {
    const allowed = this.#allowed[type];
    if (!allowed.has(name) && this.#wouldAllow(type, name)) allowed.add(name);
    return allowed.has(name);
  }

  /** Checks the permission without an audit entry, because omitting a record is not a refused request. */
  #wouldAllow(type: 'group' | 'topic', name: string): boolean {
    const { services, principal } = this.#context;
    return services.authorizer.wouldAllow(principal, 'describe', { type, name });
  }
}

function noteMember(
  byGroup: Map<string, Map<string, StoredMember>>,
  { group, member, stored }: RecordOfKind<'member'>,
): void {
  const members = byGroup.get(group) ?? new Map<string, StoredMember>();
  byGroup.set(group, members);
  if (stored === null) members.delete(member);
  else members.set(member, stored);
}

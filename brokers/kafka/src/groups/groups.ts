import { DueTimes, type StateRecord } from '@robustmq/broker-common/internal/state';
import { Group } from './members.ts';
import { PendingOffsets } from './pending-offsets.ts';
import { readRecord } from './records.ts';
import type { StepContext } from './step-context.ts';

/** The maximum number of groups in one shard of `__groups`. */
const MAX_GROUPS = 65_536;

/** All groups of a shard. */
export class Groups {
  /** When each group's next timeout is due. */
  readonly due: DueTimes<string> = new DueTimes();
  /** The position of the current cleanup pass over all groups. */
  cleanupCursor: Iterator<Group> | undefined;
  /**
   * Topics found missing in the previous full pass and in the current one. Two passes are needed because a node may see
   * a commit before it learns of the new topic.
   */
  missing: { readonly before: ReadonlySet<string>; readonly now: Set<string> } = { before: new Set(), now: new Set() };
  readonly pending: PendingOffsets = new PendingOffsets();
  readonly #byId = new Map<string, Group>();

  get isFull(): boolean {
    return this.#byId.size >= MAX_GROUPS;
  }

  get(id: string): Group | undefined {
    return this.#byId.get(id);
  }

  add(id: string): Group {
    const group = this.#byId.get(id) ?? new Group(id);
    this.#byId.set(id, group);
    return group;
  }

  [Symbol.iterator](): Iterator<Group> {
    return this.#byId.values();
  }

  /**
   * Called after a group changes: removes it if unused and reschedules it. A group with records still to be applied is
   * kept.
   */
  settle(group: Group, { records }: StepContext): void {
    if (group.isUnused && records.length === 0) this.#byId.delete(group.id);
    this.schedule(group);
  }

  schedule({ id, dueAt }: Group): void {
    if (dueAt === Number.POSITIVE_INFINITY) this.due.delete(id);
    else this.due.set(id, dueAt);
  }

  apply(record: StateRecord): void {
    const read = readRecord(record);
    const group = this.add(read.group);
    switch (read.kind) {
      case 'head':
        group.storedHead = read.head;
        if (read.head !== null) group.owner = read.head.owner;
        if (read.head === null && group.consumer !== undefined) group.useClassicProtocol(0);
        break;
      case 'member':
        group.applyMember(read.member, read.stored);
        break;
      case 'pending':
        this.pending.applyPending(read.group, read.position, read.producerId, read.pending);
        break;
      case 'ended':
        this.pending.applyEnded(read.group, read.producerId, read.ended);
        break;
      case 'offset': {
        const partitions = group.offsets.get(read.topicId) ?? new Map();
        if (read.committed === null) partitions.delete(read.partition);
        else partitions.set(read.partition, read.committed);
        if (partitions.size === 0) group.offsets.delete(read.topicId);
        else group.offsets.set(read.topicId, partitions);
      }
    }
    if (group.isUnused) this.#byId.delete(group.id);
  }
}

import { memberRecord } from '../records.ts';
import { consumerTimeouts, type GroupSettings, type StepContext } from '../step-context.ts';
import type { ConsumerGroup, ConsumerMember } from './consumer-group.ts';
import { headRow, memberRow } from './rows.ts';

/** Changes a group, and writes each changed row once at the end of the step. */
export class GroupChange {
  readonly group: ConsumerGroup;
  readonly step: StepContext;
  readonly #changedMembers = new Set<string>();
  #hasHeadChanged = false;

  constructor(group: ConsumerGroup, step: StepContext) {
    this.group = group;
    this.step = step;
  }

  put(member: ConsumerMember, replaces: string = member.id): ConsumerMember {
    this.group.put(member, replaces);
    this.#changedMembers.add(replaces).add(member.id);
    return member;
  }

  remove(member: ConsumerMember): void {
    this.group.delete(member);
    this.#changedMembers.add(member.id);
    this.raiseEpoch();
    if (this.group.members.size > 0) return;
    this.completeAssignment();
    this.group.subscriptions.prune(() => false);
  }

  raiseEpoch(): void {
    this.group.epoch++;
    this.#hasHeadChanged = true;
  }

  completeAssignment(): void {
    this.group.assignmentEpoch = this.group.epoch;
    this.#hasHeadChanged = true;
  }

  /**
   * The rows may exceed one batch. If a crash keeps only some of them, no reply was sent, and the targets are computed
   * again after the replay.
   */
  store(): void {
    const { group, step } = this;
    for (const id of this.#changedMembers) {
      const member = group.members.get(id);
      step.records.push(member === undefined ? memberRecord(group.id, id, null) : memberRow(group, member));
    }
    if (this.#hasHeadChanged) step.records.push(headRow(group, step.now));
    step.isDivisible = true;
  }
}

/** Restarts the member's session timeout, and starts its rebalance timeout if it has partitions to give up. */
export function renewDeadlines(
  group: ConsumerGroup,
  member: ConsumerMember,
  { now, settings }: { readonly now: number; readonly settings: GroupSettings },
): void {
  const deadlines = group.deadlinesOf(member);
  deadlines.session = now + (member.classic?.sessionTimeoutMs ?? consumerTimeouts(settings).sessionMs);
  if (member.revoking.size > 0) deadlines.rebalance = Math.min(deadlines.rebalance, now + member.rebalanceTimeoutMs);
}

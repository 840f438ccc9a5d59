/**
 * Consumer groups as a pure state machine that turns a command into records and replies. `rebalance.ts` implements the
 * phases of the classic protocol, and each API's logic is next to its handler. `consumer/` has the protocol of KIP-848.
 */
import type { Machine } from '@robustmq/broker-common/internal/state';
import { cleanUp } from './cleanup.ts';
import type { GroupCommand } from './commands.ts';
import { classicHeartbeat, classicJoin, classicLeave, classicSync } from './consumer/classic-members.ts';
import { GroupChange, renewDeadlines } from './consumer/group-change.ts';
import { consumerHeartbeat, expireMembers } from './consumer/membership.ts';
import { downgradeIfReady } from './consumer/migration.ts';
import { groupFromRows } from './consumer/rows.ts';
import { deleteGroup } from './delete-groups.ts';
import { describeGroup } from './describe-groups.ts';
import { Groups } from './groups.ts';
import { handleHeartbeat } from './heartbeat.ts';
import { join, validateJoin } from './join-group.ts';
import { leave } from './leave-group.ts';
import { list } from './list-groups.ts';
import type { Group } from './members.ts';
import { deleteOffsets } from './offset-delete.ts';
import { commit, fetchMemberOffsets, fetchOffsets } from './offsets.ts';
import { runAsUser, storeOwner } from './ownership.ts';
import { applyTimeouts, handleDisconnect, rebalance } from './rebalance.ts';
import { type GroupSettings, type Out, type Reply, StepContext } from './step-context.ts';
import { sync } from './sync-group.ts';

/** The maximum number of groups processed per tick. */
const MAX_GROUPS_PER_TICK = 200;

export function groupMachine(settings: GroupSettings): Machine<Groups, GroupCommand, Out> {
  return {
    create: () => new Groups(),
    apply: (groups, record) => groups.apply(record),
    handle(groups, command, now) {
      const step = new StepContext(settings, now);
      runAsUser(groups, command, step, () => {
        if (!serveClassicMember(groups, command, step)) dispatch(groups, command, step);
      });
      const group = 'group' in command ? groups.get(command.group) : undefined;
      // a session timeout is rechecked when it is due, so extending it needs no scan of all members
      if (group !== undefined && !(group.size > 0 && onlyExtendsSession(group, command, step)))
        groups.settle(group, step);
      return step;
    },
    due: (groups) => groups.due.next,
    tick(groups, now) {
      const step = new StepContext(settings, now);
      for (let processed = 0; processed < MAX_GROUPS_PER_TICK; processed++) {
        const id = groups.due.take(now);
        if (id === undefined) break;
        const group = groups.get(id);
        if (group === undefined) continue;
        if (group.consumer === undefined) applyTimeouts(group, step);
        else expireMembers(group, group.consumer, step);
        storeOwner(group, step);
        groups.settle(group, step);
      }
      return step;
    },
    loaded(groups, now) {
      for (const group of [...groups]) {
        restore(group, new StepContext(settings, now));
        groups.schedule(group);
      }
    },
    owed(groups) {
      const waiting: Reply<never>[] = [];
      for (const group of groups)
        for (const { joining, syncing } of group.members.values())
          for (const to of [joining, syncing]) if (to !== undefined) waiting.push(to);
      // these waiters get a failure, so they need no answer
      return waiting.map((to) => ({ to: to as Reply<unknown>, answer: undefined }));
    },
  };
}

function onlyExtendsSession({ consumer }: Group, { type }: GroupCommand, { records }: StepContext): boolean {
  if (type === 'heartbeat') return consumer === undefined && records.length === 0;
  return type === 'commit' || type === 'endOffsets' || (type === 'consumerHeartbeat' && records.length === 0);
}

/** Rebuilds the members from the stored rows, and restarts their timeouts. This writes and answers nothing. */
function restore(group: Group, step: StepContext): void {
  const head = group.storedHead;
  const consumer = head === null ? undefined : groupFromRows(group.id, head, group.storedMembers, step.now);
  if (consumer === undefined) {
    group.restore(step.now);
    if (head?.needsRebalance === true && group.size > 0) rebalance(group, step);
    return;
  }
  group.useConsumerProtocol(consumer);
  for (const member of consumer.members.values()) renewDeadlines(consumer, member, step);
}

/** Handles a classic request to a group of the consumer protocol that has members, or may have lost some. */
function serveClassicMember(groups: Groups, command: GroupCommand, step: StepContext): boolean {
  const group = 'group' in command ? groups.get(command.group) : undefined;
  if (group?.consumer === undefined || (group.size === 0 && group.consumer.heldUntil <= step.now)) return false;
  const change = new GroupChange(group.consumer, step);
  if (command.type === 'join' && validateJoin(groups, command, step) === undefined)
    step.answer(command.to, classicJoin(change, command));
  else if (command.type === 'sync') step.answer(command.to, classicSync(change, command));
  else if (command.type === 'heartbeat') step.answer(command.to, classicHeartbeat(change, command));
  else if (command.type === 'leave') step.answer(command.to, { error: 'NONE', members: classicLeave(change, command) });
  else return false;
  change.store();
  // a member that has just joined gets its assignment first
  if (command.type !== 'join') downgradeIfReady(group, step);
  return true;
}

function dispatch(groups: Groups, command: GroupCommand, step: StepContext): void {
  switch (command.type) {
    case 'join':
      join(groups, command, step);
      break;
    case 'sync':
      sync(groups, command, step);
      break;
    case 'heartbeat':
      handleHeartbeat(groups, command, step);
      break;
    case 'leave':
      leave(groups, command, step);
      break;
    case 'consumerHeartbeat':
      consumerHeartbeat(groups, command, step);
      break;
    case 'memberOffsets':
      fetchMemberOffsets(groups, command, step);
      break;
    case 'commit':
      commit(groups, command, step);
      break;
    case 'offsets':
      fetchOffsets(groups, command, step);
      break;
    case 'endOffsets':
      groups.pending.end(command, groups.get(command.group)?.offsets, step);
      break;
    case 'describe':
      describeGroup(groups, command, step);
      break;
    case 'delete':
      deleteGroup(groups, command, step);
      break;
    case 'deleteOffsets':
      deleteOffsets(groups, command, step);
      break;
    case 'list':
      list(groups, command, step);
      break;
    case 'tidy':
      cleanUp(groups, command, step);
      break;
    case 'hangUp': {
      const group = groups.get(command.group);
      if (group !== undefined) handleDisconnect(group, command.to, step);
    }
  }
}

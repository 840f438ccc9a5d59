/**
 * Consumer groups under Kafka's classic protocol, as a pure state machine that turns a command into records and
 * replies. `rebalance.ts` implements the group phases, and each API's logic is next to its handler.
 */
import type { Machine } from '@robustmq/broker-common';
import { cleanUp } from './cleanup.ts';
import type { GroupCommand } from './commands.ts';
import { deleteGroup } from './delete-groups.ts';
import { describeGroup } from './describe-groups.ts';
import { Groups } from './groups.ts';
import { handleHeartbeat } from './heartbeat.ts';
import { join } from './join-group.ts';
import { leave } from './leave-group.ts';
import { list } from './list-groups.ts';
import { deleteOffsets } from './offset-delete.ts';
import { commit, fetchOffsets } from './offsets.ts';
import { applyTimeouts, handleDisconnect } from './rebalance.ts';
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
      dispatch(groups, command, step);
      const group = 'group' in command ? groups.get(command.group) : undefined;
      // these commands only extend a session timeout, which is rechecked when due, so skip the scan of all members
      const onlyExtendsSession =
        command.type === 'heartbeat' || command.type === 'commit' || command.type === 'endOffsets';
      if (group !== undefined && !(onlyExtendsSession && group.members.size > 0)) groups.settle(group, step);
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
        applyTimeouts(group, step);
        groups.settle(group, step);
      }
      return step;
    },
    loaded(groups, now) {
      for (const group of [...groups]) {
        group.restore(now);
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
    case 'commit':
      commit(groups, command, step);
      break;
    case 'offsets':
      fetchOffsets(groups, command, step);
      break;
    case 'endOffsets':
      groups.pending.end(command, step);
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

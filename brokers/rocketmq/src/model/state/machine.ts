/** One state machine per shard of the internal topic. It holds all of the broker's durable state other than queues. */
import type { Answer, Machine, Step } from '@robustmq/broker-common/internal/state';
import type { Command } from './commands.ts';
import { HalfMessages, type HalfOptions } from './halves.ts';
import { OffsetsAndLocks } from './positions.ts';
import { readRecord } from './records.ts';

export interface State {
  readonly halves: HalfMessages;
  readonly positions: OffsetsAndLocks;
}

export function rocketMachine(options: HalfOptions): Machine<State, Command, Answer> {
  return {
    // no commit has to wait, because the limit on half messages also limits their publications
    targetsOf: () => [],
    create: () => ({ halves: new HalfMessages(options), positions: new OffsetsAndLocks() }),
    apply({ halves, positions }, stored) {
      const record = readRecord(stored);
      if (record.kind === 'half') halves.applyHalf(record.id, record.half);
      else if (record.kind === 'progress') halves.applyProgress(record.id, record.progress);
      else if (record.kind === 'offset') positions.applyOffset(record.group, record.place, record.offset);
      else positions.applyLock(record.group, record.place, record.clientId);
    },
    loaded({ halves, positions }, now) {
      halves.loaded(now);
      positions.loaded(now);
    },
    handle,
    due: ({ halves }) => halves.due.next,
    tick: ({ halves }, now) => halves.tick(now),
    // commands that wait for a commit are answered when its publication is refused
    owed: () => [],
  };
}

function handle({ halves, positions }: State, command: Command, now: number): Step<Answer> {
  switch (command.type) {
    case 'begin':
      return halves.begin(command, now);
    case 'about':
      return halves.about(command);
    case 'end':
      return halves.end(command, now);
    case 'checked':
      return halves.checked(command, now);
    case 'commit':
      return positions.commit(command);
    case 'offsets':
      return positions.offsets(command);
    case 'lock':
      return positions.lock(command, now);
    case 'abandon':
      return positions.abandon(command);
    case 'unlock':
      return positions.unlock(command);
    case 'forget':
      return positions.forget(command);
    case 'allOffsets':
      return positions.allOffsets(command);
    case 'groups':
      return positions.groups(command);
    case 'topics':
      return positions.topics(command);
    case 'forgetTopic':
      return positions.forgetTopic(command);
  }
}

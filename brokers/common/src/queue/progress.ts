/**
 * The queue machine's rules for a queue with a single dispatcher, which delivers messages from its own memory and
 * reports its progress afterwards. A finished message stays finished despite duplicate or late reports: a replaced
 * dispatcher can cause a redelivery, but no loss and no second dead letter.
 */
import type { Step } from '../state/machine.ts';
import type { Answer } from '../state/reply.ts';
import type { CommandOf } from './commands.ts';
import { answer } from './manage.ts';
import type { QueueState } from './queue-state.ts';
import { headersRecord, topicRecord } from './records.ts';
import type { ChangedHeaders } from './window.ts';

/** The total length of the changed headers in one command or answer. Those of a single message may exceed it. */
export const MAX_HEADERS_LENGTH = 262_144;

/**
 * Starts a new dispatcher epoch. The offsets saved by the previous dispatcher become stale once the new one delivers
 * messages, so they are returned only once.
 */
export function takeTurn(state: QueueState, command: CommandOf<'takeTurn'>): Step<Answer> {
  const { queue: id, topicId } = command;
  const queue = state.queues.get(id);
  const starts = queue?.starts.get(topicId);
  if (starts === undefined) return answer(command, null);
  const before = queue?.turns.get(topicId);
  const number = (before?.number ?? 0) + 1;
  return answer(command, { ...before, number }, [topicRecord(id, topicId, starts, { number })]);
}

/** Ends a dispatcher epoch. Has no effect if another dispatcher has started meanwhile. */
export function endTurn(state: QueueState, command: CommandOf<'endTurn'>): Step<Answer> {
  const { queue: id, topicId, turn } = command;
  const queue = state.queues.get(id);
  const starts = queue?.starts.get(topicId);
  const isLast = starts !== undefined && queue?.turns.get(topicId)?.number === turn.number;
  return answer(command, null, isLast ? [topicRecord(id, topicId, starts, turn)] : []);
}

export function resume(state: QueueState, command: CommandOf<'resume'>): Step<Answer> {
  const queue = state.queues.get(command.queue);
  if (queue?.starts.has(command.topicId) !== true) return answer(command, null);
  const window = queue.find(command);
  const unfinished = (window?.entries() ?? []).filter(({ state }) => state !== 'dying');
  const next = window?.next ?? queue.startOf(command);
  const held = unfinished.flatMap(({ offset, heldFor }) => (heldFor === undefined ? [] : [[offset, heldFor] as const]));
  const modified = unfinished.flatMap(({ offset }) => (window?.headers.has(offset) ? [offset] : []));
  return answer(command, {
    next,
    floor: window?.keptFloor ?? next,
    unfinished: unfinished.map(({ offset, deliveries }) => [offset, deliveries] as const),
    ...(held.length > 0 && { held }),
    ...(modified.length > 0 && { modified }),
    ...(window?.backlog && { backlog: window.backlog }),
    ...window?.reportedSkips,
  });
}

export function headers(state: QueueState, command: CommandOf<'headers'>): Step<Answer> {
  const window = state.queues.get(command.queue)?.find(command);
  const found: ChangedHeaders[] = [];
  let length = 0;
  for (const offset of command.offsets) {
    const text = window?.headers.get(offset);
    if (text === undefined) continue;
    length += text.length;
    if (found.length > 0 && length > MAX_HEADERS_LENGTH) break;
    found.push([offset, text]);
  }
  return answer(command, found);
}

export function advance(state: QueueState, command: CommandOf<'advance'>): Step<Answer> {
  const queue = state.queues.get(command.queue);
  if (queue?.starts.has(command.topicId) !== true) return answer(command, null);
  const window = queue.window(command);
  window.advance(command);
  // if another dispatcher got further, the count begins at the wrong offset
  const records = window.changes(command.next === window.next ? command.backlog : undefined);
  for (const [offset, text] of command.headers ?? [])
    if (window.get(offset)?.state === 'available') records.push(headersRecord(queue.id, window.source, offset, text));
  // without changes it only removes entries, which may fill any number of pages
  return { ...answer(command, window.keptFloor, records), isDivisible: command.changes.length === 0 };
}

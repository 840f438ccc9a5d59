/** The queue machine's rules for marking dead letters as handled, and for returning one to its queue. */
import type { StateRecord, Step } from '../state/machine.ts';
import { keyOf } from '../state/record-format.ts';
import type { Answer } from '../state/reply.ts';
import type { CommandOf } from './commands.ts';
import type { LetterPlace } from './entries.ts';
import type { EntryBudget } from './entry-budget.ts';
import { answer } from './manage.ts';
import type { QueueState } from './queue-state.ts';
import { HANDLED_PAGE, handledRecord } from './records.ts';

/**
 * The marks that listings use are usually in another shard, and are set afterwards. The letter is marked here as well,
 * in one step with its entry, so that a retry that a crash has cut short can be repeated.
 */
export function retryDeadLetter(state: QueueState, command: CommandOf<'retry'>, budget: EntryBudget): Step<Answer> {
  const { offset, letter, key, logStart } = command;
  if (isHandled(state, letter)) return answer(command, 'repeated');
  const queue = state.queues.get(command.queue);
  if (queue?.starts.has(command.topicId) !== true) return answer(command, 'unknown');
  if (offset >= (queue.find(command)?.next ?? queue.startOf(command))) return answer(command, 'unread');
  const window = queue.window(command);
  if (window.get(offset) !== undefined) return answer(command, 'unfinished');
  if (budget.roomIn(window) === 0) return answer(command, 'full');
  window.retry(offset, letter, queue.settings.order === 'key' ? key : undefined);
  return answer(command, 'done', [...window.changes(), ...markRecords(state, letter, logStart)]);
}

export function isHandled(state: QueueState, letter: LetterPlace): boolean {
  return ((pagesOf(state, letter).get(pageOf(letter)) ?? 0n) & bitOf(letter)) !== 0n;
}

/** Also discards a page of marks below `logStart`. */
export function markRecords(
  state: QueueState,
  letter: LetterPlace,
  logStart: number,
  marks: bigint = bitOf(letter),
): StateRecord[] {
  const pages = pagesOf(state, letter);
  const records = [handledRecord(letter, pageOf(letter), (pages.get(pageOf(letter)) ?? 0n) | marks)];
  const trimmed = [...pages.keys()].find((page) => (page + 1) * HANDLED_PAGE <= logStart);
  return trimmed === undefined ? records : [...records, handledRecord(letter, trimmed, 0n)];
}

function pagesOf(state: QueueState, { topicId, shard }: LetterPlace): ReadonlyMap<number, bigint> {
  return state.handled.get(keyOf(topicId, shard)) ?? new Map();
}

function pageOf({ offset }: LetterPlace): number {
  return Math.floor(offset / HANDLED_PAGE);
}

function bitOf({ offset }: LetterPlace): bigint {
  return 1n << BigInt(offset % HANDLED_PAGE);
}

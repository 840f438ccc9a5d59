/** The queue machine's rules for reporting on queues and purging them. Only the coordinating node sends these. */
import type { Step } from '../state/machine.ts';
import type { Answer } from '../state/reply.ts';
import { type CommandOf, partsOf, type QueueFigures } from './commands.ts';
import { answer, sourcesOf } from './manage.ts';
import type { Queue, QueueState } from './queue-state.ts';

/** The answer is computed while it is iterated, so that the caller can yield to the event loop between queues. */
export function figures(state: QueueState, command: CommandOf<'figures'>, now: number): Step<Answer> {
  function* all(): Generator<QueueFigures | undefined> {
    const queues = command.queue === '' ? state.queues.values() : [state.queues.get(command.queue)];
    const isWanted = command.ofDispatchers ? isDispatchedWithDeadLetters : isShared;
    for (const queue of queues) yield queue !== undefined && isWanted(queue) ? figuresOf(queue, now) : undefined;
  }
  return answer(command, all());
}

/** Messages that consumers hold stay, and so do those that wait for their dead letter. */
export function purge(state: QueueState, command: CommandOf<'purge'>): Step<Answer> {
  const queue = state.queues.get(command.queue);
  if (queue?.starts.has(command.topicId) !== true) return answer(command, null);
  const window = queue.window(command);
  const available = window.entries('available');
  const { next } = window;
  for (const { offset } of available) window.remove(offset);
  window.next = Math.max(next, command.end);
  return answer(command, { removed: available.length, next }, window.changes());
}

function isShared({ id, own }: Queue): boolean {
  return own !== undefined && partsOf(id).kind === 'queue';
}

function isDispatchedWithDeadLetters({ id, windows }: Queue): boolean {
  return partsOf(id).kind === 'amqp' && [...windows.values()].some((window) => window.entries('dying').length > 0);
}

function figuresOf(queue: Queue, now: number): QueueFigures {
  return {
    name: partsOf(queue.id).name,
    hasOwnDeadLetterTopic: queue.own?.deadLetterTopic !== undefined,
    members: queue.members(now).size,
    totals: { ...queue.counters },
    shards: sourcesOf(queue).map((source) => {
      const window = queue.find(source);
      const waiting = window?.entries('available').map(({ offset, deliveries }) => [offset, deliveries] as const) ?? [];
      const next = window?.next ?? queue.startOf(source);
      return { ...source, next, waiting, held: (window?.size ?? 0) - waiting.length };
    }),
  };
}

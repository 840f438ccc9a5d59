/** The queue machine's rules for reporting on queues and purging them. Only the coordinating node sends these. */
import type { Step } from '../state/machine.ts';
import type { Answer } from '../state/reply.ts';
import { type CommandOf, partsOf, type QueueFigures } from './commands.ts';
import { answer, answerDivisibly, sourcesOf } from './manage.ts';
import type { Queue, QueueState } from './queue-state.ts';

/** More than a peek can ask for. */
const MAX_LISTED = 2000;

/** The answer is computed while it is iterated, so that the caller can yield to the event loop between queues. */
export function figures(state: QueueState, command: CommandOf<'figures'>, now: number): Step<Answer> {
  function* all(): Generator<QueueFigures | undefined> {
    const queues = command.queue === '' ? state.queues.values() : [state.queues.get(command.queue)];
    const isWanted = command.ofDispatchers ? isDispatchedWithDeadLetters : isShared;
    for (const queue of queues) yield queue !== undefined && isWanted(queue) ? figuresOf(queue, now) : undefined;
  }
  return answer(command, all());
}

/** Messages that consumers hold stay, and so do dead letters that are not written yet or were retried. */
export function purge(state: QueueState, command: CommandOf<'purge'>): Step<Answer> {
  const queue = state.queues.get(command.queue);
  if (queue?.starts.has(command.topicId) !== true) return answer(command, null);
  const window = queue.window(command);
  const available = window.entries('available').filter(({ letter }) => letter === undefined);
  const { next } = window;
  window.removeAll(available);
  const restored = window.recover(command.logStart ?? 0, command.end);
  window.next = Math.max(next, command.end);
  return answerDivisibly(command, { removed: available.length + restored, next }, window.changes());
}

function isShared({ id, own }: Queue): boolean {
  return own !== undefined && partsOf(id).kind === 'queue';
}

function isDispatchedWithDeadLetters({ id, windows }: Queue): boolean {
  return partsOf(id).kind === 'amqp' && [...windows.values()].some((window) => window.counts.dying > 0);
}

function figuresOf(queue: Queue, now: number): QueueFigures {
  return {
    name: partsOf(queue.id).name,
    hasOwnDeadLetterTopic: queue.own?.deadLetterTopic !== undefined,
    members: queue.members(now).size,
    pollers: queue.pollers(now).size,
    hasHold: queue.own?.hold === true,
    totals: { ...queue.counters },
    shards: sourcesOf(queue).map((source) => {
      const window = queue.find(source);
      const waiting =
        window?.entries('available', MAX_LISTED).map(({ offset, deliveries }) => [offset, deliveries] as const) ?? [];
      const next = window?.next ?? queue.startOf(source);
      const available = window?.counts.available ?? 0;
      return {
        ...source,
        next,
        available,
        waiting,
        held: (window?.size ?? 0) - available,
        ...window?.reportedSkips,
      };
    }),
  };
}

/**
 * Queues as a pure state machine on a shard of `__queues`. This file handles a message's life cycle; `manage.ts`
 * handles requests of operators and members.
 */

import { RobustError, type Shard } from '@robustmq/core';
import type { Machine, Publish, StateRecord, Step } from '../state/machine.ts';
import { keyOf } from '../state/record-format.ts';
import { type Answer, answerTo, type Reply } from '../state/reply.ts';
import type { CommandOf, DeadLetterRecord, Outlook, PendingDeadLetters, QueueCommand } from './commands.ts';
import type { EntryBudget } from './entry-budget.ts';
import { isHandled, markRecords, retryDeadLetter } from './handled.ts';
import {
  alter,
  answer,
  answerDivisibly,
  begin,
  deleteQueue,
  describe,
  forget,
  heartbeat,
  isFull,
  list,
  notePoller,
  reset,
  topics,
} from './manage.ts';
import { advance, endTurn, headers, resume, takeTurn } from './progress.ts';
import { QueueState, type QueueWindow } from './queue-state.ts';
import type { Source } from './records.ts';
import { figures, purge } from './report.ts';
import { DEFAULT_QUEUE_SETTINGS } from './settings.ts';

/** How long to remember the failed deliveries of a consumer group or a shared subscription. */
const FAILURE_RETENTION_MS = 86_400_000;
/** Delay before the host is asked again for a dead letter that it has not written. */
const DEAD_LETTER_RETRY_MS = 5000;
/** Maximum dead letters of a window in one request. */
const DEAD_LETTERS_PER_REQUEST = 100;
/** Maximum retried letters of a window that a consumer learns of at once. */
const RETRIED_PER_LOOK = 200;
/** How long a consumer leaves removed records alone, before it looks whether their removal was undone. */
const SKIPPED_RECHECK_MS = 1000;
const KEPT_LETTER_RECHECK_MS = 5000;
/** A tick stops taking further windows once it has this many records. */
const TICK_RECORDS = 100;

export interface QueueEnvironment {
  /** Receives the messages that need a dead letter, and responds with the command `bury`. */
  readonly host: Reply<PendingDeadLetters>;
  readonly budget: EntryBudget;
  shardAt(source: Source): Shard | undefined;
}

export function queueMachine(env: QueueEnvironment): Machine<QueueState, QueueCommand, Answer> {
  return {
    targetsOf: (command) => lettersOf(command).flatMap((letter) => env.shardAt(letter) ?? []),
    create: () => new QueueState(),
    apply: (state, record) => state.apply(record),
    handle: (state, command, now) => handle(state, command, now, env),
    due: (state) => state.next(),
    tick(state, now) {
      const records: StateRecord[] = [];
      const out: Answer[] = [];
      while (records.length + out.length < TICK_RECORDS) {
        const window = state.due.take(now);
        if (window === undefined) break;
        window.expire(now);
        records.push(...window.changes(), ...window.headerDeletions(TICK_RECORDS));
        state.touch(window);
        const dying = window.deadLetterAt <= now ? window.dying(DEAD_LETTERS_PER_REQUEST) : [];
        if (dying.length === 0) continue;
        window.deadLetterAt = now + DEAD_LETTER_RETRY_MS;
        const messages = dying.map(({ offset, deliveries, reason = 'rejected', letter }) => ({
          offset,
          deliveries,
          reason,
          ...(letter && { letter }),
        }));
        const { id: queue, own: { deadLetterTopic, isHttp } = {} } = window.queue;
        out.push(answerTo(env.host, { queue, deadLetterTopic, isHttp, ...window.source, messages }));
      }
      return { records, out };
    },
    loaded(state) {
      state.loaded();
      env.budget.states.add(state);
    },
    owed(state) {
      env.budget.states.delete(state);
      return [];
    },
  };
}

function lettersOf(command: QueueCommand): readonly DeadLetterRecord[] {
  if (command.type === 'forward') return command.messages.flatMap(({ letters }) => letters);
  return (command.type === 'bury' || command.type === 'handle') && command.letter !== undefined ? [command.letter] : [];
}

function handle(state: QueueState, command: QueueCommand, now: number, env: QueueEnvironment): Step<Answer> {
  const queue = state.queues.get(command.queue);
  switch (command.type) {
    case 'look':
      if (command.poller !== undefined) notePoller(queue, command.poller, now);
      return answer(command, statusOf(state, command, now, env));
    case 'take': {
      if (queue?.starts.has(command.topicId) !== true) return answer(command, { taken: [], expired: 0 });
      const window = queue.window(command);
      const until = now + (command.visibilityMs ?? queue.settings.visibilityMs);
      const terms = { ...command, until, room: env.budget.roomIn(window) };
      const { lost } = window;
      const result = command.retried
        ? { taken: window.takeRetried(command.retried, terms, now + KEPT_LETTER_RECHECK_MS), expired: 0 }
        : window.take(command.stretch, terms);
      // retention takes nothing, and reports records that it has yet to delete
      if (command.stretch.isDeleted && command.max > 0 && !window.skipped.isEmpty)
        window.seen = { logStart: command.stretch.to, at: now, turn: turnOf(window, env) };
      queue.counters.delivered += result.taken.length;
      for (const { deliveries } of result.taken) if (deliveries > 1) queue.counters.redelivered++;
      queue.counters.dropped += result.expired + Math.max(0, window.lost - lost);
      return answerDivisibly(command, result, window.changes());
    }
    case 'settle': {
      const window = queue?.find(command);
      const visibilityMs = queue?.settings.visibilityMs;
      const notHeld = command.settlements.filter(({ offset, outcome, delayMs }) => {
        const ms = delayMs ?? (outcome === 'renew' ? visibilityMs : undefined);
        if (window?.settle(command.consumer, offset, outcome, ms === undefined ? ms : now + ms) !== true) return true;
        if (outcome === 'accept') window.queue.counters.acknowledged++;
        return false;
      });
      return answerDivisibly(
        command,
        notHeld.map(({ offset }) => offset),
        window?.changes(),
      );
    }
    case 'release': {
      const window = queue?.find(command);
      window?.releaseAll(command.consumer);
      return answerDivisibly(command, null, window?.changes());
    }
    case 'count': {
      if (isFull(state, command.queue)) return answer(command, 'full');
      const window = state.queue(command.queue).window(command);
      const isDead = window.count(command.offset, command.reason, command.maxDeliveries, now + FAILURE_RETENTION_MS);
      return answer(command, isDead, window.changes());
    }
    case 'bury':
      return deadLetter(state, command, now, env);
    case 'takeTurn':
      return takeTurn(state, command);
    case 'endTurn':
      return endTurn(state, command);
    case 'resume':
      return resume(state, command);
    case 'headers':
      return headers(state, command);
    case 'advance':
      return advance(state, command);
    case 'forward':
      return forward(state, command, env);
    case 'handled': {
      const pages = state.handled.get(keyOf(command.topicId, command.shard)) ?? [];
      return answer(
        command,
        [...pages].map(([page, marks]) => [page, marks.toString(16)] as const),
      );
    }
    case 'handle':
      return handleDeadLetter(state, command, env);
    case 'retry':
      return retryDeadLetter(state, command, env.budget);
    case 'alter':
      return alter(state, command);
    case 'begin':
      return begin(state, command);
    case 'heartbeat':
      return heartbeat(state, command, now);
    case 'leave':
      queue?.members(now).delete(command.member);
      return answer(command, null);
    case 'describe':
      return describe(state, command, now);
    case 'list':
      return list(state, command, now);
    case 'figures':
      return figures(state, command, now);
    case 'purge':
      return purge(state, command);
    case 'reset':
      return reset(state, command, now);
    case 'delete':
      return deleteQueue(state, command, now);
    case 'topics':
      return topics(state, command);
    case 'forget':
      return forget(state, command);
  }
}

function statusOf(
  state: QueueState,
  { queue: id, sources, consumer = '' }: CommandOf<'look'>,
  now: number,
  env: QueueEnvironment,
): Outlook {
  const queue = state.queues.get(id);
  const windows = sources.map((source) => {
    if (queue?.starts.has(source.topicId) !== true) return null;
    const window = queue.find(source);
    const next = window?.next ?? queue.startOf(source);
    if (window === undefined) return { wanted: next, next, isBusy: false };
    if (!window.mayTake(consumer)) return { wanted: null, next, isBusy: true };
    const hasRoom = env.budget.roomIn(window) > 0;
    const { seen } = window;
    const isRecent = seen !== undefined && now < seen.at + SKIPPED_RECHECK_MS && seen.turn === turnOf(window, env);
    const wanted = window.wanted(hasRoom, isRecent ? seen.logStart : 0) ?? null;
    const retried = window.deliverableRetried(RETRIED_PER_LOOK, hasRoom);
    return {
      wanted,
      next,
      isBusy: window.size > 0,
      ...(hasRoom && window.prefersNew && { prefersNew: true }),
      ...(retried.length > 0 && { retried }),
    };
  });
  return { settings: queue?.settings ?? DEFAULT_QUEUE_SETTINGS, windows };
}

function turnOf({ source }: QueueWindow, env: QueueEnvironment): number | undefined {
  return env.shardAt(source)?.topic.undo?.turn;
}

/** Writes the dead letter and finishes the message in one step, so a crash leaves both or neither. */
function deadLetter(state: QueueState, command: CommandOf<'bury'>, now: number, env: QueueEnvironment): Step<Answer> {
  const { offset, readFrom, letter } = command;
  const find = (): QueueWindow | undefined => state.queues.get(command.queue)?.find(command);
  const window = find();
  if (window?.asRead(offset, readFrom)?.state !== 'dying' || window.publishing.has(offset))
    return answer(command, false);
  const onWritten = (at: number): Step<Answer> => {
    window.publishing.delete(offset);
    // the queue may have been deleted meanwhile
    if (find() !== window) return answer(command, true);
    window.deadLettered(offset, window.queue.own === undefined ? at + FAILURE_RETENTION_MS : undefined);
    if (command.isKept) {
      window.skip(offset, offset + 1);
      window.lost++;
    }
    window.queue.counters[letter === undefined ? 'dropped' : 'deadLettered']++;
    window.deadLetterAt = Math.min(window.deadLetterAt, at);
    return answer(command, true, window.changes());
  };
  if (letter === undefined) return onWritten(now);
  window.publishing.add(offset);
  return publish([letter], env, onWritten, (error) => {
    window.publishing.delete(offset);
    if (find() === window) state.touch(window);
    return answer(command, error);
  });
}

/** Like {@link deadLetter}, for a dispatcher that builds the dead letters itself. */
function forward(state: QueueState, command: CommandOf<'forward'>, env: QueueEnvironment): Step<Answer> {
  const find = (): QueueWindow | undefined => state.queues.get(command.queue)?.find(command);
  const window = find();
  const done = (): number[] =>
    command.messages.map(({ offset }) => offset).filter((offset) => window?.get(offset)?.state !== 'available');
  const open = command.messages.filter(
    ({ offset }) => window?.get(offset)?.state === 'available' && !window.publishing.has(offset),
  );
  if (window === undefined || open.length === 0) return answer(command, done());
  for (const { offset } of open) window.publishing.add(offset);
  const published = (): Step<Answer> => {
    for (const { offset } of open) {
      window.publishing.delete(offset);
      window.remove(offset);
    }
    return answer(command, done(), find() === window ? window.changes() : []);
  };
  const letters = open.flatMap((message) => message.letters);
  return publish(letters, env, published, (error) => {
    for (const { offset } of open) window.publishing.delete(offset);
    return answer(command, error);
  });
}

function handleDeadLetter(state: QueueState, command: CommandOf<'handle'>, env: QueueEnvironment): Step<Answer> {
  const { topicId, shard, offset, letter, logStart, marks } = command;
  if (marks !== undefined) return answer(command, true, markRecords(state, command, logStart, BigInt(`0x${marks}`)));
  const key = keyOf(topicId, shard, offset);
  if (isHandled(state, command) || state.retrying.has(key)) return answer(command, false);
  const marked = (): Step<Answer> => {
    state.retrying.delete(key);
    return answer(command, true, markRecords(state, command, logStart));
  };
  if (letter === undefined) return marked();
  state.retrying.add(key);
  return publish([letter], env, marked, (error) => {
    state.retrying.delete(key);
    return answer(command, error);
  });
}

function publish(
  letters: readonly DeadLetterRecord[],
  env: QueueEnvironment,
  published: (now: number) => Step<Answer>,
  refused: (error: RobustError) => Step<Answer>,
): Step<Answer> {
  const messages: Publish[] = [];
  for (const letter of letters) {
    const shard = env.shardAt(letter);
    if (shard === undefined)
      return refused(new RobustError('TOPIC_UNKNOWN', 'the topic was deleted, or is not known on this node yet'));
    messages.push({ shard, record: letter.record });
  }
  return { records: [], out: [], publish: { messages, published, refused } };
}

/** The queue machine's rules for creating, describing, resetting and deleting queues, and for their members. */

import type { StateRecord, Step } from '../state/machine.ts';
import { SEPARATOR } from '../state/record-format.ts';
import { type Answer, answerTo, type Reply } from '../state/reply.ts';
import { type CommandOf, partsOf, type StoredDetails } from './commands.ts';
import type { Entry } from './entries.ts';
import { needsIn, retriesIn } from './needs.ts';
import type { Queue, QueueState, QueueWindow } from './queue-state.ts';
import { handledRecord, nextRecord, queueRecord, type Source, topicRecord } from './records.ts';
import { settingsWith } from './settings.ts';
import { WINDOW_SIZE } from './window.ts';

/** Maximum queues in each shard of `__queues`. */
const MAX_QUEUES = 10_000;
export const MAX_MEMBERS = 2000;
/** A member without a heartbeat for this long is removed. */
const SESSION_TIMEOUT_MS = 45_000;
/** A deletion step stops taking further windows once it has this many records. */
const DELETIONS_PER_STEP = 100;

export function answer<A>(
  { to }: { readonly to: Reply<A> },
  value: NoInfer<A>,
  records: readonly StateRecord[] = [],
): Step<Answer> {
  return { records, out: [answerTo(to, value)] };
}

/** For a step that may change more pages than fit in one batch. Each page is valid without the others. */
export function answerDivisibly<A>(
  command: { readonly to: Reply<A> },
  value: NoInfer<A>,
  records?: readonly StateRecord[],
): Step<Answer> {
  return { ...answer(command, value, records), isDivisible: true };
}

export function alter(state: QueueState, command: CommandOf<'alter'>): Step<Answer> {
  if (isFull(state, command.queue)) return answer(command, 'full');
  const merged = { ...state.queues.get(command.queue)?.own, ...command.changes };
  const own = Object.fromEntries(Object.entries(merged).filter(([, value]) => value !== null && value !== undefined));
  return answer(command, settingsWith(own), [queueRecord(command.queue, own)]);
}

export function begin(state: QueueState, command: CommandOf<'begin'>): Step<Answer> {
  const { queue: id, topicId, starts } = command;
  if (isFull(state, id)) return answer(command, 'full');
  if (state.queues.get(id)?.starts.has(topicId) === true) return answer(command, 'done');
  return answer(command, 'done', [...creationRecords(state, id), topicRecord(id, topicId, starts)]);
}

export function heartbeat(state: QueueState, command: CommandOf<'heartbeat'>, now: number): Step<Answer> {
  const { queue: id, member } = command;
  const known = state.queues.get(id)?.members(now);
  const topics = command.topics ?? known?.get(member.id)?.topics;
  if (topics === undefined) return answer(command, 'unknown');
  if (isFull(state, id) || (known !== undefined && !known.has(member.id) && known.size >= MAX_MEMBERS))
    return answer(command, 'full');
  const records = creationRecords(state, id);
  const members = state.queue(id).members(now);
  members.delete(member.id); // moves the member to the end of the map
  members.set(member.id, { ...member, topics, until: now + SESSION_TIMEOUT_MS });
  return answer(command, topics, records);
}

export function notePoller(queue: Queue | undefined, id: string, now: number): void {
  const pollers = queue?.pollers(now);
  pollers?.delete(id);
  if (pollers !== undefined && pollers.size < MAX_MEMBERS) pollers.set(id, { until: now + SESSION_TIMEOUT_MS });
}

export function describe(state: QueueState, command: CommandOf<'describe'>, now: number): Step<Answer> {
  const queue = state.queues.get(command.queue);
  if (queue?.own === undefined) return answer(command, null);
  return answer(command, {
    name: partsOf(queue.id).name,
    settings: queue.settings,
    own: queue.own,
    members: [...queue.members(now).values()].map(({ until: _, ...member }) => member),
    ...(queue.pollers(now).size > 0 && { pollers: queue.pollers(now).size }),
    positions: sourcesOf(queue).map((source) => positionOf(queue, source)),
  });
}

/** The shards in which the queue has a position. */
export function sourcesOf(queue: Queue): Source[] {
  const started = [...queue.starts].flatMap(([topicId, starts]) => starts.map((_, shard) => ({ topicId, shard })));
  const later = [...queue.windows.values()]
    .map(({ source }) => source)
    .filter(({ topicId, shard }) => queue.starts.get(topicId)?.[shard] === undefined);
  return [...started, ...later];
}

export function list(state: QueueState, command: CommandOf<'list'>, now: number): Step<Answer> {
  if (command.needing !== undefined) return answer(command, needsIn(state, command.needing));
  if (command.retriesWith !== undefined) return answer(command, retriesIn(state, command.retriesWith));
  const queues = [...state.queues.values()]
    .filter(({ starts }) => command.reading === undefined || starts.has(command.reading))
    .filter(({ id, own }) => own !== undefined && partsOf(id).kind === 'queue');
  return answer(
    command,
    queues.map((queue) => ({
      name: partsOf(queue.id).name,
      members: queue.members(now).size,
    })),
  );
}

export function reset(state: QueueState, command: CommandOf<'reset'>, now: number): Step<Answer> {
  const queue = state.queues.get(command.queue);
  if (queue?.starts.has(command.topicId) !== true) return answer(command, 'unknown');
  if (queue.members(now).size > 0) return answer(command, 'active');
  const window = queue.window(command);
  const entries = window.entries();
  // reading the log again would bring back neither a dead letter nor its retry
  const isLetter = ({ state, letter }: Entry): boolean => state === 'dying' || letter !== undefined;
  window.removeAll(entries.filter((entry) => partsOf(queue.id).kind === 'amqp' || !isLetter(entry)));
  for (const { offset, state, letter, key } of entries)
    if (letter && state !== 'dying') window.retry(offset, letter, key);
  window.unskip();
  window.next = command.offset;
  // the position is stored first, so that a crash during a rewind loses no unfinished message
  return answerDivisibly(command, 'done', window.changes().reverse());
}

export function deleteQueue(state: QueueState, command: CommandOf<'delete'>, now: number): Step<Answer> {
  const queue = state.queues.get(command.queue);
  if (queue?.own === undefined) return answer(command, 'unknown');
  if (queue.members(now).size > 0) return answer(command, 'active');
  const isTargeted = (topicId: string): boolean => (command.topicId ?? topicId) === topicId;
  const records: StateRecord[] = [];
  for (const window of queue.windows.values()) {
    if (records.length >= DELETIONS_PER_STEP) return answer(command, 'more', records);
    if (!isTargeted(window.source.topicId)) continue;
    records.push(...deletionRecords(window));
    if (window.size > 0) return answer(command, 'more', records);
  }
  for (const topicId of queue.starts.keys()) {
    if (records.length >= DELETIONS_PER_STEP) return answer(command, 'more', records);
    if (isTargeted(topicId)) records.push(topicRecord(queue.id, topicId, null));
  }
  if (command.topicId === undefined) records.push(queueRecord(queue.id, null));
  return answer(command, 'done', records);
}

export function topics(state: QueueState, command: CommandOf<'topics'>): Step<Answer> {
  const ids = new Set([...state.handled.keys()].map((key) => parseSourceKey(key).topicId));
  for (const queue of state.queues.values()) {
    for (const topicId of queue.starts.keys()) ids.add(topicId);
    for (const { source } of queue.windows.values()) ids.add(source.topicId);
  }
  return answer(command, [...ids]);
}

export function forget(state: QueueState, command: CommandOf<'forget'>): Step<Answer> {
  const { topicId } = command;
  const records: StateRecord[] = [];
  for (const queue of state.queues.values()) {
    for (const window of queue.windows.values()) {
      if (window.source.topicId !== topicId) continue;
      records.push(...deletionRecords(window));
      if (window.size > 0 || records.length >= DELETIONS_PER_STEP) return answer(command, 'more', records);
    }
    if (queue.starts.has(topicId)) records.push(topicRecord(queue.id, topicId, null));
    // a restored progress may never have got a queue that would delete it
    if (queue.starts.has(topicId) && queue.starts.size === 1 && partsOf(queue.id).kind === 'amqp')
      records.push(queueRecord(queue.id, null));
    if (records.length >= DELETIONS_PER_STEP) return answer(command, 'more', records);
  }
  for (const [key, pages] of state.handled) {
    const source = parseSourceKey(key);
    if (source.topicId !== topicId) continue;
    for (const page of pages.keys())
      if (records.push(handledRecord(source, page, 0n)) >= DELETIONS_PER_STEP) return answer(command, 'more', records);
  }
  return answer(command, 'done', records);
}

function parseSourceKey(key: string): Source {
  const [topicId = '', shard] = key.split(SEPARATOR);
  return { topicId, shard: Number(shard) };
}

function deletionRecords(window: QueueWindow): StateRecord[] {
  window.unskip();
  // a window may be too large for one step
  window.removeAll(window.entries().slice(-WINDOW_SIZE));
  if (window.size > 0) return window.changes();
  return [...window.changes(), nextRecord(window.queue.id, window.source, null)];
}

function positionOf(queue: Queue, source: Source): StoredDetails['positions'][number] {
  const window = queue.find(source);
  const { taken = 0, available = 0, dying = 0 } = window?.counts ?? {};
  const next = window?.next ?? queue.startOf(source);
  return {
    ...source,
    floor: window?.floor ?? next,
    next,
    taken,
    available,
    dying,
    ...(window?.lost && { lost: window.lost }),
    ...(window?.letters.size && { retried: window.letters.size }),
    ...window?.reportedSkips,
  };
}

export function isFull(state: QueueState, id: string): boolean {
  return state.queues.size >= MAX_QUEUES && !state.queues.has(id);
}

function creationRecords(state: QueueState, id: string): StateRecord[] {
  return state.queues.get(id)?.own === undefined ? [queueRecord(id, {})] : [];
}

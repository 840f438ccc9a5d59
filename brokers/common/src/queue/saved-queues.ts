/** Gives a topic that was copied from a snapshot the positions and dead letters that its original had there. */
import { encodeBatch, type RecordToWrite, type StorageAdapter, type StoredRecord, type Topic } from '@robustmq/core';
import { keyOf, SEPARATOR } from '../state/record-format.ts';
import { sizeOf } from '../state/target.ts';
import { type Ask, idOf, partsOf } from './commands.ts';
import { historyOf, withSourceName } from './dead-letter.ts';
import { handledMarksId } from './dead-letters.ts';
import { DispatchedQueue } from './dispatched.ts';
import { isHandled } from './handled.ts';
import { letterTopicOf } from './letter-topic.ts';
import { type Queue, QueueState } from './queue-state.ts';
import { HANDLED_PAGE } from './records.ts';
import type { Change } from './window.ts';

const BATCH_BYTES = 256 * 1024;

export interface SavedState {
  /** The original, with the end offset of each shard. */
  readonly topic: { readonly id: string; readonly name: string; readonly shards: readonly { readonly end: number }[] };
  idOf(topic: string): string | undefined;
  recordsOf(topic: string): AsyncIterable<readonly [shard: number, record: StoredRecord]>;
}

export interface RestoredQueues {
  readonly restored: readonly string[];
  /** The queues that have got no positions, since the copy has another name and they have consumers. */
  readonly active: readonly string[];
}

interface Services {
  readonly ask: Ask;
  readonly storage: StorageAdapter;
}

/** The name of the progress that the next AMQP queue on a restored topic continues. */
export function restoredProgressOf({ id }: Topic): string {
  return `restored/${id}`;
}

/** Call it before the copy is visible. It may be repeated. */
export async function restoreQueues(
  services: Services,
  saved: SavedState,
  to: Topic,
  isDryRun: boolean,
): Promise<RestoredQueues> {
  const { ask, storage } = services;
  const states = await load(saved);
  const [restored, active] = [[] as string[], [] as string[]];
  for (const queue of states.flatMap(({ queues }) => [...queues.values()])) {
    const { kind, name } = partsOf(queue.id);
    if (!queue.starts.has(saved.topic.id)) continue;
    if (kind === 'amqp' && storage.placement.hasFormat(2) && !isDryRun)
      await copyPositions(new DispatchedQueue(ask, idOf(kind, restoredProgressOf(to))), queue, saved, to);
    if (kind !== 'queue') continue;
    const live = storage.topic('__queues') && (await ask(queue.id, 'describe', {}));
    const isActive = to.name !== saved.topic.name && live && live.members.length + (live.pollers ?? 0) > 0;
    (isActive ? active : restored).push(name);
    if (isActive || isDryRun) continue;
    if (!live) await ask(queue.id, 'alter', { changes: queue.own ?? {} });
    await copyPositions(new DispatchedQueue(ask, queue.id), queue, saved, to);
  }
  if (!isDryRun) {
    await copyMarks(ask, states, saved, to);
    await copyBuiltInLetters(storage, states, saved, to);
  }
  return { restored: restored.sort(), active: active.sort() };
}

/** The shards of `__queues`, with only what concerns the topic and its built-in letter topic. */
async function load(saved: SavedState): Promise<QueueState[]> {
  const ids = [saved.topic.id, saved.idOf(letterTopicOf(saved.topic))];
  const states = new Map<number, QueueState>();
  for await (const [shard, record] of saved.recordsOf('__queues')) {
    const key = Buffer.from(record.key ?? []).toString();
    const [letter = '', first = '', second = ''] = key.split(SEPARATOR);
    const isWanted =
      letter === 'h' ? ids.includes(first) : letter === 'q' || ('tnws'.includes(letter) && second === ids[0]);
    if (!isWanted) continue;
    const state = states.get(shard) ?? new QueueState();
    states.set(shard, state);
    state.apply({ key, value: record.value });
  }
  return [...states.values()];
}

/** Every unfinished message becomes available, also one that waited for its dead letter. */
async function copyPositions(target: DispatchedQueue, queue: Queue, { topic }: SavedState, to: Topic): Promise<void> {
  const shards = topic.shards.map(({ end }, shard) => {
    const source = { topicId: topic.id, shard };
    const window = queue.find(source);
    const next = Math.min(window?.next ?? queue.startOf(source), end);
    const entries = window?.entries().filter(({ offset }) => offset < next) ?? [];
    const changes = entries.map(({ offset, deliveries }): Change => [offset, deliveries]);
    const skipped = window?.skipped.within(0, next) ?? [];
    return { from: Math.min(next, entries[0]?.offset ?? next, skipped[0]?.[0] ?? next), next, changes, skipped };
  });
  await target.begin(
    to,
    shards.map(({ from }) => from),
  );
  for (const [index, advance] of shards.entries())
    if (advance.from < advance.next) await target.advance({ topic: to, index }, advance);
}

/** For a dead-letter topic: which letters were retried or dropped. */
async function copyMarks(ask: Ask, states: readonly QueueState[], { topic }: SavedState, to: Topic): Promise<void> {
  for (const { handled } of states)
    for (const shard of topic.shards.keys())
      for (const [page, marks] of handled.get(keyOf(topic.id, shard)) ?? []) {
        // a node of the first format marks only this letter
        const offset = page * HANDLED_PAGE + marks.toString(2).length - 1;
        const request = { topicId: to.id, shard, offset, letter: undefined, logStart: 0, marks: marks.toString(16) };
        await ask(handledMarksId(to), 'handle', request);
      }
}

/** Their topic is named after the id of the original. */
async function copyBuiltInLetters(
  storage: StorageAdapter,
  states: readonly QueueState[],
  saved: SavedState,
  to: Topic,
): Promise<void> {
  const name = letterTopicOf(saved.topic);
  const topicId = saved.idOf(name);
  if (topicId === undefined) return;
  const target = storage.shard(await storage.internalTopic(letterTopicOf(to)), 0);
  let copiedBefore = (await target.offsets()).committed;
  const batch: RecordToWrite[] = [];
  let bytes = 0;
  const flush = async (): Promise<void> => {
    if (batch.length > 0) await target.append([encodeBatch(batch.splice(0))]);
    bytes = 0;
  };
  for await (const [shard, record] of saved.recordsOf(name)) {
    const isPending = !states.some((state) => isHandled(state, { topicId, shard, offset: record.offset }));
    if (!isPending || historyOf(record) === undefined || copiedBefore-- > 0) continue;
    if (bytes + sizeOf(record) > BATCH_BYTES) await flush();
    batch.push(withSourceName(record, to.name));
    bytes += sizeOf(record);
  }
  await flush();
}

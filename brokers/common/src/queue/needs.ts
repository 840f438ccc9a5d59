/** The queue machine's answer to "which records of these shards do your queues still need?" */
import { keyOf } from '../state/record-format.ts';
import { type AskedShard, partsOf, type QueueNeed, type QueueSummary, type Retries } from './commands.ts';
import type { Queue, QueueState } from './queue-state.ts';

/** Further queues are listed for a shard only if they are behind all that were. */
const MAX_FLOORS = 100;
/** A queue that needs more dead letters than this in a shard keeps everything from the first on. */
const MAX_OFFSETS = 2000;

export function needsIn(state: QueueState, asked: readonly AskedShard[]): QueueSummary[] {
  const byTopic = Map.groupBy(asked, ({ topicId }) => topicId);
  const byKey = new Map(asked.map((one) => [keyOf(one.topicId, one.shard), one]));
  const listed = new Map<AskedShard, { count: number; lowest: number }>();
  const found: QueueSummary[] = [];
  for (const queue of state.queues.values()) {
    const { kind, name } = partsOf(queue.id);
    const needs = lettersOf(queue, byKey);
    // an AMQP queue stores a hold instead
    for (const topicId of kind === 'queue' ? queue.starts.keys() : [])
      for (const one of byTopic.get(topicId) ?? []) {
        const window = queue.find(one);
        const from = window?.floor ?? queue.startOf(one);
        if (window !== undefined && window.skipped.first() < Math.min(from, one.before)) {
          needs.push({ topicId, shard: one.shard, from, what: 'backlog', ...window.reportedSkips });
          continue;
        }
        const { count = 0, lowest = one.before } = listed.get(one) ?? {};
        if (from >= (count < MAX_FLOORS ? one.before : lowest)) continue;
        listed.set(one, { count: count + 1, lowest: Math.min(lowest, from) });
        needs.push({ topicId, shard: one.shard, from, what: 'backlog' });
      }
    if (needs.length > 0) found.push({ name, members: 0, needs: { kind, all: needs } });
  }
  return found;
}

export function retriesIn(state: QueueState, wantedId: string): QueueSummary[] {
  const found: QueueSummary[] = [];
  for (const queue of state.queues.values()) {
    const retries: Retries[] = [];
    for (const { source, letters } of queue.windows.values())
      if (letters.size > 0)
        for (const [letterTopicId, some] of Map.groupBy(letters.values(), ({ topicId }) => topicId))
          if (source.topicId === wantedId || letterTopicId === wantedId)
            retries.push({ topicId: source.topicId, letterTopicId, count: some.length });
    if (retries.length > 0) found.push({ name: partsOf(queue.id).name, members: 0, retries });
  }
  return found;
}

/** The messages whose dead letters wait to be written, and the letters that were retried. */
function lettersOf(queue: Queue, asked: ReadonlyMap<string, AskedShard>): QueueNeed[] {
  const found = new Map<AskedShard, number[]>();
  const add = ({ topicId, shard }: Omit<AskedShard, 'before'>, offset: number): void => {
    const one = asked.get(keyOf(topicId, shard));
    if (one !== undefined && offset < one.before && found.get(one)?.push(offset) === undefined)
      found.set(one, [offset]);
  };
  for (const window of queue.windows.values()) {
    for (const offset of window.dyingOffsets) if (!window.letters.has(offset)) add(window.source, offset);
    for (const [offset, letter] of window.letters) {
      add(letter, letter.offset);
      if (letter.isOmitted) add(window.source, offset);
    }
  }
  return [...found].map(([{ topicId, shard }, offsets]) => ({
    topicId,
    shard,
    from: offsets.reduce((first, offset) => Math.min(first, offset)),
    what: 'letters',
    ...(offsets.length <= MAX_OFFSETS && { offsets }),
  }));
}

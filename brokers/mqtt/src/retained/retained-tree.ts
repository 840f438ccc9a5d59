/** Lists one level of the tree of retained messages. Branches are counted in the index, without reading the log. */

import { type KeyIndex, keyToName } from '@robustmq/broker-common/internal/log';
import { secondsLeft, withExpiry } from '@robustmq/broker-common/internal/mqtt';
import type { Clock, RetainedBranch, RetainedQuery, StorageAdapter, Topic } from '@robustmq/core';
import { deletionTime, Pace } from '@robustmq/core/internal/runtime';
import { isRecreated, type RecreatedTopics } from './recreated-topics.ts';
import { parseSource, type RetainedMessage, retainedMessage, type SourceId } from './retained-records.ts';

/** The rest of a larger branch is skipped, so that the time for a page does not depend on the size of its branches. */
const MAX_COUNTED = 1000;
const TIME_SLICE_MS = 2;
const NOT_ASCII = /[\x80-\xff]/;

export type TreeQuery = Pick<RetainedQuery, 'after' | 'isShown'>;

export interface TreeParts {
  readonly index: KeyIndex;
  /** The keys of `__retained` whose latest record is a deletion. */
  readonly deleted: ReadonlySet<string>;
  readonly recreated: RecreatedTopics;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  homeOf(source: SourceId): number;
}

/** `after` is the name of a message or the prefix of a branch. */
export async function* childrenOf(
  parts: TreeParts,
  prefix: string,
  { after, isShown }: TreeQuery,
): AsyncGenerator<RetainedMessage | RetainedBranch> {
  const pace = new Pace(parts.clock, TIME_SLICE_MS);
  let first: string | undefined = after === undefined ? '' : positionAfter(after, prefix);
  while (first !== undefined) {
    const slices = namesBelow(parts, prefix, first, pace);
    let branch: { prefix: string; count: number; hasMore: boolean } | undefined;
    first = undefined;
    scan: for await (const names of slices)
      for (const name of names) {
        const turn = pace.step();
        if (turn !== undefined) await turn;
        if (!isShown(name)) continue;
        if (branch !== undefined && !name.startsWith(branch.prefix)) {
          yield branch;
          branch = undefined;
        }
        const end = name.indexOf('/', prefix.length);
        if (end < 0) {
          const message = await messageOf(parts, keyToName(Buffer.from(name)));
          if (message !== undefined) yield message;
          continue;
        }
        branch ??= { prefix: name.slice(0, end + 1), count: 0, hasMore: false };
        if (branch.count === MAX_COUNTED) {
          branch.hasMore = true;
          first = positionAfter(branch.prefix, prefix);
          break scan;
        }
        branch.count++;
      }
    if (branch !== undefined) yield branch;
  }
}

/** The position in the index that follows a message's name, or all names of a branch. */
function positionAfter(child: string, prefix: string): string {
  const isBranch = child.length > prefix.length && child.endsWith('/');
  // `0` follows `/`, and the entries of a name continue with U+0000
  return keyToName(Buffer.from(isBranch ? `${child.slice(0, -1)}0` : `${child}\u0001`));
}

/** Yields, in slices, the names that have a message, which may have expired. */
async function* namesBelow(parts: TreeParts, prefix: string, first: string, pace: Pace): AsyncGenerator<string[]> {
  const { index, deleted, storage } = parts;
  const topics = new Map<string, Topic | undefined>();
  const isLive = (key: string, source: string): boolean => {
    if (!topics.has(source)) topics.set(source, storage.topicById(parseSource(source).topicId));
    return topics.get(source) !== undefined && (deleted.size === 0 || !deleted.has(`n\0${key}\0${source}`));
  };
  for await (const slice of index.namesFrom(`${prefix}#`, first, pace)) {
    const names: string[] = [];
    for (const { name: key, sources } of slice) {
      const live = sources.filter((source) => isLive(key, source)).length;
      // if the sources disagree, or may have records from before a deletion, the newest record decides
      const isUnsure = live < sources.length || sources.some((source) => isRecreated(topics.get(source)));
      if (live === 0 || (isUnsure && (await messageOf(parts, key)) === undefined)) continue;
      const name = NOT_ASCII.test(key) ? Buffer.from(key, 'latin1').toString() : key;
      // `a/#` also matches `a`
      if (name.startsWith(prefix)) names.push(name);
    }
    yield names;
  }
}

async function messageOf(
  { index, recreated, storage, clock, homeOf }: TreeParts,
  key: string,
): Promise<RetainedMessage | undefined> {
  const record = await index.newestOf(key);
  const found = record && retainedMessage(record, homeOf);
  const topic = found && storage.topicById(found.topicId);
  if (record === undefined || found === undefined || topic === undefined) return undefined;
  if (isRecreated(topic) && (await recreated.hides(found.message, topic))) return undefined;
  const message = withExpiry(found.message, record, topic.settings);
  return (secondsLeft(message, deletionTime(clock)) ?? 1) > 0 ? message : undefined;
}

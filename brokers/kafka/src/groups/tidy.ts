/** The round that forgets what nobody needs any more: offsets of deleted topics, those that are too old, and groups that have none. */
import { CONSUMER } from './consumer-protocol.ts';
import type { Groups } from './groups.ts';
import type { Group } from './members.ts';
import { forget, forgetMembers, MAX_TOMBSTONES } from './offsets.ts';
import { type Committed, headRecord } from './records.ts';
import type { Reply, Turn } from './turn.ts';

/** An empty group that has committed nothing is kept so long, for those who look at what has just ended. */
const EMPTY_MS = 10 * 60 * 1000;
/** Groups and offsets that one step looks at. */
const LOOKS = 5000;

export interface TidyCommand {
  readonly type: 'tidy';
  /** The name of a topic that exists. */
  readonly topics: { nameOf(topicId: string): string | undefined };
  /** Whether the round has come to its end. */
  readonly to: Reply<boolean>;
}

export function tidy(groups: Groups, { topics, to }: TidyCommand, turn: Turn): void {
  groups.pending.tidy(turn);
  groups.tidying ??= groups[Symbol.iterator]();
  for (let looks = 0; looks < LOOKS && turn.records.length < MAX_TOMBSTONES; looks++) {
    const { value: group, done } = groups.tidying.next();
    if (done) {
      groups.tidying = undefined;
      groups.missing = { before: groups.missing.now, now: new Set() };
      turn.answer(to, true);
      return;
    }
    for (const partitions of group.offsets.values()) looks += partitions.size;
    tidyGroup(groups, group, topics, turn);
    groups.settle(group, turn);
  }
  turn.answer(to, false);
}

function tidyGroup(groups: Groups, group: Group, topics: TidyCommand['topics'], turn: Turn): void {
  const { before, now: missing } = groups.missing;
  const names = new Map<string, string | undefined>();
  for (const topicId of group.offsets.keys()) {
    const name = topics.nameOf(topicId);
    names.set(topicId, name);
    if (name === undefined) missing.add(topicId);
  }
  const isOld = expiry(group, names, turn);
  const isGone = (topicId: string, partition: number, committed: Committed): boolean =>
    (names.get(topicId) === undefined && before.has(topicId)) ||
    // an abort goes back to it
    (isOld(topicId, committed) && !groups.pending.has(group.id, { topicId, partition }));
  forget(group, isGone, turn);
  forgetMembers(group, turn);
  const { storedHead: head, storedMembers } = group;
  const isOver = group.phase === 'Empty' && group.offsets.size === 0 && storedMembers.size === 0;
  const isInTransaction = groups.pending.positions(group.id).length > 0;
  if (head !== null && isOver && !isInTransaction && (head.emptySince ?? 0) + EMPTY_MS <= turn.now)
    turn.records.push(headRecord(group.id, null));
}

/** Offsets of a group stay while it has members that read their topic, and for the retention after that. */
function expiry(
  group: Group,
  names: ReadonlyMap<string, string | undefined>,
  { now, settings }: Turn,
): (topicId: string, committed: Committed) => boolean {
  const isOver = ({ at, expiresAt }: Committed, since: number): boolean =>
    now >= (expiresAt ?? Math.max(at, since) + settings.offsetsRetentionMs);
  if (group.phase === 'Empty') {
    // the offsets of a group that never had members count from their commit
    const since = group.protocolType === '' ? 0 : (group.storedHead?.emptySince ?? 0);
    return (_, committed) => isOver(committed, since);
  }
  const read = group.phase === 'Stable' && group.protocolType === CONSUMER ? group.subscriptions() : undefined;
  if (read === undefined) return () => false;
  return (topicId, committed) => {
    const name = names.get(topicId);
    return name !== undefined && !read.has(name) && isOver(committed, 0);
  };
}

/**
 * Decides which disks a segment belongs on. The functions are pure: nodes with the same inputs reach the same result,
 * so each can act independently.
 */
import type { SegmentId } from '@robustmq/core';
import { countMachines } from '@robustmq/core/internal/broker';
import { type Disk, isSameDisk } from './rows.ts';
import type { Space } from './space.ts';

/** The node with the most free space gets at most about this many times as many new segments as another. */
const MAX_WEIGHT_RATIO = 4;

export interface Member extends Disk {
  /** A member without a zone counts as its own zone. */
  readonly zone?: string;
  /** A member without a machine has one to itself. */
  readonly machine?: string;
  /** Whether the node has the role `journal`. */
  readonly isJournal: boolean;
  readonly isDraining: boolean;
  /** Its disk is full, broken, hung or very slow. The member is treated as unresponsive. */
  readonly hasBadDisk?: boolean;
  /** The cluster counts it as down or cut off. It may still answer small requests, as with a wrong MTU. */
  readonly isCutOff?: boolean;
  /** See `DiskRow.isUnverified`. */
  readonly isUnverified?: boolean;
  /** It has replaced a member automatically, and its next boot may hide its disk. */
  readonly isUnconfirmed?: boolean;
  /** As of its last ping. Absent while it does not respond, and until it has measured its disk. */
  readonly space?: Space;
  readonly isNearlyFull?: boolean;
  /** `silent`: unresponsive, but not yet replaced. `away`: unresponsive for long enough that other nodes replace it. */
  readonly presence: 'up' | 'silent' | 'away';
}

export interface Choice {
  readonly id: SegmentId;
  readonly count: number;
  /** Members already chosen. They count towards the zone spread, and their machines are taken. */
  readonly alreadyChosen?: readonly Member[];
  /** Lower ranks are chosen first, regardless of zone. */
  rank(member: Member): number;
  /** Breaks ties between members with the same zone spread. */
  isPreferred?(member: Member): boolean;
  /** Makes the remaining ties favor members with more free space. Nodes may then reach different results. */
  readonly byFreeSpace?: boolean;
}

/**
 * The target placement of a segment currently stored on `replicas`: at most one copy on each machine, in as many zones
 * as possible, with as little copying as possible. A node that should hold no copies keeps its copy until another node
 * can take it.
 */
export function ensembleOf(
  id: SegmentId,
  { replicas, wanted }: { readonly replicas: readonly Disk[]; readonly wanted: number },
  members: readonly Member[],
): Member[] {
  const holds = (member: Member): boolean => isAmong(member, replicas);
  const safe = safeFor(wanted, members);
  const accepts = (member: Member): boolean => acceptsCopies(member) && safe.includes(member);
  const candidates = members.filter((member) => holds(member) || (accepts(member) && member.presence === 'up'));
  const rank = (member: Member): number => (member.presence === 'away' ? 2 : accepts(member) ? 0 : 1);
  return chooseAcrossZones(candidates, { id, count: wanted, rank, isPreferred: holds });
}

/** The responding members that should have a copy but do not, or have one but should not. */
export function misplacedMembers(
  id: SegmentId,
  segment: { readonly replicas: readonly Disk[]; readonly wanted: number },
  members: readonly Member[],
): Member[] {
  const ensemble = ensembleOf(id, segment, members);
  return members.filter((one) => one.presence === 'up' && ensemble.includes(one) !== isAmong(one, segment.replicas));
}

/**
 * Whether `target` may take the place of `source` among `replicas`: all of them respond, they end up on different
 * machines, and no zone is given up.
 */
export function canReplace(replicas: readonly Disk[], source: Disk, target: Disk, members: readonly Member[]): boolean {
  if (!isAmong(source, replicas) || isAmong(target, replicas)) return false;
  const usable = safeFor(replicas.length, members).filter(
    (member) => member.presence === 'up' && acceptsCopies(member) && !member.isUnverified,
  );
  const before = usable.filter((member) => isAmong(member, replicas));
  const after = usable.filter((one) => isSameDisk(one, target) || (before.includes(one) && !isSameDisk(one, source)));
  return before.length === replicas.length && countMachines(after) === before.length && keepsSpread(before, after);
}

/** Whether the largest number of replicas in one zone does not grow, and the number of zones does not shrink. */
function keepsSpread(before: readonly Member[], after: readonly Member[]): boolean {
  // The sum is that of the squared zone sizes. Moving one replica raises it exactly if the spread gets less even.
  const crowding = (chosen: readonly Member[]): number =>
    chosen.reduce((sum, member) => sum + Math.max(1, countInZone(member, chosen)), 0);
  return crowding(after) <= crowding(before);
}

/**
 * Picks members one at a time, each from the zone that has the fewest so far, avoiding nearly full ones within it. It
 * returns fewer than `count` rather than use a machine twice.
 */
export function chooseAcrossZones(candidates: readonly Member[], choice: Choice): Member[] {
  const { id, count, alreadyChosen = [], rank, isPreferred = () => false } = choice;
  const chosen = [...alreadyChosen];
  const inZone = (member: Member): number => countInZone(member, chosen);
  const score = choice.byFreeSpace ? weightedScore(id, candidates) : ({ node }: Member) => rendezvousHash(id, node);
  const order = (a: Member, b: Member): number =>
    rank(a) - rank(b) ||
    inZone(a) - inZone(b) ||
    Number(isPreferred(b)) - Number(isPreferred(a)) ||
    Number(a.isNearlyFull === true) - Number(b.isNearlyFull === true) ||
    score(a) - score(b);
  while (chosen.length < alreadyChosen.length + count) {
    const left = onOtherMachines(candidates, chosen);
    if (left.length === 0) break;
    chosen.push(left.reduce((a, b) => (order(a, b) <= 0 ? a : b)));
  }
  return chosen.slice(alreadyChosen.length);
}

/** The candidates that are not among the `holders`, and do not share a machine with one of them. */
export function onOtherMachines(candidates: readonly Member[], holders: readonly Member[]): Member[] {
  return candidates.filter(
    ({ node, machine }) =>
      !holders.some((holder) => holder.node === node || (machine !== undefined && holder.machine === machine)),
  );
}

/** How many replicas of one segment the journal nodes among the members can store. */
export function maxReplicas(members: readonly Member[]): number {
  return countMachines(members.filter(({ isJournal }) => isJournal));
}

export function acceptsCopies({ isJournal, isDraining }: Member): boolean {
  return isJournal && !isDraining;
}

/** The members that may store a segment with `wanted` replicas. An unconfirmed one must not have the only replica. */
export function safeFor(wanted: number, members: readonly Member[]): readonly Member[] {
  if (wanted > 1) return members;
  const confirmed = members.filter(({ isUnconfirmed }) => isUnconfirmed !== true);
  return confirmed.some(({ isJournal }) => isJournal) ? confirmed : members;
}

export function isAmong(disk: Disk, disks: readonly Disk[]): boolean {
  return disks.some((other) => isSameDisk(other, disk));
}

function countInZone({ zone }: Member, members: readonly Member[]): number {
  return zone === undefined ? 0 : members.filter((other) => other.zone === zone).length;
}

/** Weighted rendezvous hashing: a member's chance of having the lowest score is proportional to its free space. */
function weightedScore(id: SegmentId, members: readonly Member[]): (member: Member) => number {
  const most = Math.max(1, ...members.map(({ space }) => space?.freeBytes ?? 0));
  return ({ node, space }) =>
    -Math.log1p(-rendezvousHash(id, node) / 2 ** 32) / Math.max(space?.freeBytes ?? most, most / MAX_WEIGHT_RATIO);
}

/** Rendezvous hash. For a given segment, no two nodes get the same value. */
function rendezvousHash(id: SegmentId, node: number): number {
  let hash = node;
  for (let at = 0; at < id.length; at++) {
    hash = Math.imul(hash ^ id.charCodeAt(at), 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  return hash >>> 0;
}

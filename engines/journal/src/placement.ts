/**
 * Decides which disks a segment belongs on. The functions are pure: nodes with the same inputs reach the same result,
 * so each can act independently.
 */
import type { SegmentId } from '@robustmq/core';
import { type Disk, isSameDisk } from './rows.ts';

export interface Member extends Disk {
  /** A member without a zone counts as its own zone. */
  readonly zone?: string;
  /** Whether the node has the role `journal`. */
  readonly isJournal: boolean;
  readonly isDraining: boolean;
  /** Its disk is full, broken, hung or very slow. The member is treated as unresponsive. */
  readonly hasBadDisk?: boolean;
  /** See `DiskRow.isUnverified`. */
  readonly isUnverified?: boolean;
  /** `silent`: unresponsive, but not yet replaced. `away`: unresponsive for long enough that other nodes replace it. */
  readonly presence: 'up' | 'silent' | 'away';
}

export interface Choice {
  readonly id: SegmentId;
  readonly count: number;
  /** Members already chosen. They count towards the zone spread. */
  readonly alreadyChosen?: readonly Member[];
  /** Lower ranks are chosen first, regardless of zone. */
  rank(member: Member): number;
  /** Breaks ties between members with the same zone spread. */
  isPreferred?(member: Member): boolean;
}

/**
 * The target placement of a segment currently stored on `replicas`: in as many zones as possible, with as little
 * copying as possible. A node that should hold no copies keeps its copy until another node can take it.
 */
export function ensembleOf(
  id: SegmentId,
  { replicas, wanted }: { readonly replicas: readonly Disk[]; readonly wanted: number },
  members: readonly Member[],
): Member[] {
  const holds = (member: Member): boolean => isAmong(member, replicas);
  const candidates = members.filter((member) => holds(member) || (acceptsCopies(member) && member.presence === 'up'));
  const rank = (member: Member): number => (member.presence === 'away' ? 2 : acceptsCopies(member) ? 0 : 1);
  return chooseAcrossZones(candidates, { id, count: wanted, rank, isPreferred: holds });
}

/** Picks members one at a time, each from the zone that has the fewest so far. */
export function chooseAcrossZones(candidates: readonly Member[], choice: Choice): Member[] {
  const { id, count, alreadyChosen = [], rank, isPreferred = () => false } = choice;
  const chosen = [...alreadyChosen];
  const inZone = ({ zone }: Member): number =>
    zone === undefined ? 0 : chosen.filter((other) => other.zone === zone).length;
  const order = (a: Member, b: Member): number =>
    rank(a) - rank(b) ||
    inZone(a) - inZone(b) ||
    Number(isPreferred(b)) - Number(isPreferred(a)) ||
    rendezvousHash(id, a.node) - rendezvousHash(id, b.node);
  for (let left = candidates; left.length > 0 && chosen.length < alreadyChosen.length + count; ) {
    const best = left.reduce((a, b) => (order(a, b) <= 0 ? a : b));
    chosen.push(best);
    left = left.filter((member) => member !== best);
  }
  return chosen.slice(alreadyChosen.length);
}

export function acceptsCopies({ isJournal, isDraining }: Member): boolean {
  return isJournal && !isDraining;
}

export function isAmong(disk: Disk, disks: readonly Disk[]): boolean {
  return disks.some((other) => isSameDisk(other, disk));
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

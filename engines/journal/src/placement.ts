/** Which disks a segment belongs on. Pure: nodes that know the same come to the same answer, so each can act for itself. */
import type { SegmentId } from '@robustmq/core';
import { type Disk, isSame } from './rows.ts';

export interface Member extends Disk {
  /** Without one it is a zone of its own. */
  readonly zone?: string;
  /** It has the role `journal`. */
  readonly isJournal: boolean;
  readonly isDraining: boolean;
  /** Its disk is full, broken, hung or very slow. It is treated as silent. */
  readonly hasBadDisk?: boolean;
  /** As `DiskRow.isUnverified`. */
  readonly isUnverified?: boolean;
  /** `away`: silent for so long that others take its place. */
  readonly presence: 'up' | 'silent' | 'away';
}

export interface Choice {
  readonly id: SegmentId;
  readonly count: number;
  /** Chosen already: their zones count. */
  readonly beside?: readonly Member[];
  /** Lower ones are taken first, whatever their zones. */
  rank(member: Member): number;
  /** Decides among those that spread equally well. */
  isPreferred?(member: Member): boolean;
}

/**
 * Where the copies of a segment should be that now lies on `replicas`: in as many zones as possible, with as little copying as possible. A node that
 * should have none keeps its copy until another can take it.
 */
export function ensembleOf(
  id: SegmentId,
  { replicas, wanted }: { readonly replicas: readonly Disk[]; readonly wanted: number },
  members: readonly Member[],
): Member[] {
  const holds = (member: Member): boolean => isAmong(member, replicas);
  const candidates = members.filter((member) => holds(member) || (takesCopies(member) && member.presence === 'up'));
  const rank = (member: Member): number => (member.presence === 'away' ? 2 : takesCopies(member) ? 0 : 1);
  return choose(candidates, { id, count: wanted, rank, isPreferred: holds });
}

/** One after the other, each from the zone that has the fewest so far. */
export function choose(candidates: readonly Member[], choice: Choice): Member[] {
  const { id, count, beside = [], rank, isPreferred = () => false } = choice;
  const chosen = [...beside];
  const inZone = ({ zone }: Member): number =>
    zone === undefined ? 0 : chosen.filter((other) => other.zone === zone).length;
  const order = (a: Member, b: Member): number =>
    rank(a) - rank(b) ||
    inZone(a) - inZone(b) ||
    Number(isPreferred(b)) - Number(isPreferred(a)) ||
    spread(id, a.node) - spread(id, b.node);
  for (let left = candidates; left.length > 0 && chosen.length < beside.length + count; ) {
    const best = left.reduce((a, b) => (order(a, b) <= 0 ? a : b));
    chosen.push(best);
    left = left.filter((member) => member !== best);
  }
  return chosen.slice(beside.length);
}

export function takesCopies({ isJournal, isDraining }: Member): boolean {
  return isJournal && !isDraining;
}

export function isAmong(disk: Disk, disks: readonly Disk[]): boolean {
  return disks.some((other) => isSame(other, disk));
}

/** Rendezvous hashing: for one segment no two nodes have the same number. */
function spread(id: SegmentId, node: number): number {
  let hash = node;
  for (let at = 0; at < id.length; at++) {
    hash = Math.imul(hash ^ id.charCodeAt(at), 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  return hash >>> 0;
}

import type { Clock, SegmentId } from '@robustmq/core';
import { countMachines } from '@robustmq/core/internal/broker';
import { Pace } from '@robustmq/core/internal/runtime';
import { ensembleOf, isAmong, type Member, maxReplicas, misplacedMembers } from '../placement.ts';
import type { Disk } from '../rows.ts';
import type { Placement, SegmentIndex } from './segment-index.ts';

export interface PlacementAuditOptions {
  readonly self: Disk;
  readonly index: SegmentIndex;
  readonly clock: Clock;
  /** The segment's current target number of copies. */
  wanted(id: SegmentId, placement: Placement): number;
}

/** What all segments with the same placement and target number of copies have in common. */
interface Verdict {
  readonly wanted: number;
  readonly isLacking: boolean;
  /** The replicas are exactly the ensemble. This does not depend on the segment's id, which only breaks ties. */
  readonly isSettled: boolean;
}

/**
 * Tracks which segments lack replicas or are misplaced. It checks a segment when its row changes, and all of them when
 * the members or topic settings do. It never reads Meta.
 */
export class PlacementAudit {
  /** Under-replicated sealed segments. */
  readonly lacking: Set<SegmentId> = new Set();
  /** Segments with a copy to create, move or delete. */
  readonly misplaced: Set<SegmentId> = new Set();
  /** Sealed segments that this node has to copy or drop. */
  readonly misplacedHere: Set<SegmentId> = new Set();
  readonly #options: PlacementAuditOptions;
  readonly #changed = new Set<SegmentId>();
  #members: readonly Member[] = [];
  #view: string | undefined;
  #verdicts = new WeakMap<Placement, Verdict>();

  constructor(options: PlacementAuditOptions) {
    this.#options = options;
  }

  rowChanged(id: SegmentId): void {
    if (this.#view !== undefined) this.#changed.add(id);
  }

  /** Brings the sets up to date. @returns whether the members or topic settings have changed */
  async update(members: readonly Member[], configRevision: number | undefined): Promise<boolean> {
    const { index, clock } = this.#options;
    const pace = new Pace(clock);
    const view = JSON.stringify([members, configRevision], (key, value) => (key === 'space' ? Boolean(value) : value));
    const isNewView = view !== this.#view;
    if (isNewView) {
      this.#view = view;
      this.#members = members;
      this.#verdicts = new WeakMap();
      for (const [id, placement] of index.entries()) {
        this.#check(id, placement);
        const turn = pace.step();
        if (turn !== undefined) await turn;
      }
    }
    for (const id of this.#changed) {
      this.#changed.delete(id);
      this.#check(id, index.get(id));
      const turn = pace.step();
      if (turn !== undefined) await turn;
    }
    return isNewView;
  }

  #check(id: SegmentId, placement: Placement | undefined): void {
    const verdict = placement && this.#verdictOf(placement, this.#options.wanted(id, placement));
    const misplaced =
      placement === undefined || verdict?.isSettled !== false
        ? NOBODY
        : misplacedMembers(id, { replicas: placement.replicas, wanted: verdict.wanted }, this.#members);
    const isSealed = placement?.state === 'SEALED';
    include(this.lacking, id, isSealed && verdict?.isLacking === true);
    include(this.misplaced, id, misplaced.length > 0);
    include(this.misplacedHere, id, isSealed && isAmong(this.#options.self, misplaced));
  }

  #verdictOf(placement: Placement, wanted: number): Verdict {
    const known = this.#verdicts.get(placement);
    if (known?.wanted === wanted) return known;
    const { replicas } = placement;
    const members = this.#members;
    const holders = members.filter((member) => isAmong(member, replicas));
    const ensemble = ensembleOf('', { replicas, wanted }, members);
    const present = countMachines(holders.filter(({ presence }) => presence !== 'away'));
    const verdict = {
      wanted,
      isLacking: present < Math.min(wanted, maxReplicas(members)),
      isSettled: ensemble.length === holders.length && ensemble.every((member) => holders.includes(member)),
    };
    this.#verdicts.set(placement, verdict);
    return verdict;
  }
}

const NOBODY: readonly Member[] = [];

function include(set: Set<SegmentId>, id: SegmentId, isIncluded: boolean): void {
  if (isIncluded) set.add(id);
  else set.delete(id);
}

import type { Counter, SegmentId } from '@robustmq/core';
import { Pace, sleep } from '@robustmq/core/internal/runtime';
import { acceptsCopies, canReplace, isAmong, type Member } from '../placement.ts';
import { excessBytes, type Space, usedRatio } from '../space.ts';
import type { Healer } from './healer.ts';
import type { UpkeepOptions } from './options.ts';
import type { Placement, SegmentIndex } from './segment-index.ts';

/** Moving starts only if it would take more than this share of the fuller node's bytes to even out two nodes. */
const START_SHARE = 0.05;
/** Once started, moving continues until the excess is this fraction of the one that starts it. */
const STOP_FRACTION = 0.25;
/** A node is skipped after this many of its segments in a row could not be moved, usually because of their size. */
const MAX_MISSES = 16;
/** How long a node is skipped, unless the members change. */
const SKIP_MS = 600_000;
/** The pause after a move, in which both nodes learn of it from their watch and update their disk use. */
const PAUSE_MS = 100;

export interface RebalancerOptions extends UpkeepOptions {
  readonly index: SegmentIndex;
  readonly healer: Healer;
  readonly movedBytes: Counter;
  readonly signal: AbortSignal;
}

type MeasuredMember = Member & { readonly space: Space };

/**
 * Evens out disk use by moving sealed replicas from fuller nodes to this one. Only a segment that is no larger than the
 * excess is moved, so the two nodes never swap places, and moving ends.
 */
export class Rebalancer {
  readonly #options: RebalancerOptions;
  readonly #skippedUntil = new Map<number, number>();
  #cursor: Iterator<[SegmentId, Placement]> | undefined;
  #misses = 0;

  constructor(options: RebalancerOptions) {
    this.#options = options;
  }

  /** Call when the members or topic settings have changed. */
  reset(): void {
    this.#skippedUntil.clear();
  }

  /** Tries to move one segment to this node. @returns false if there is nothing to move */
  async step(): Promise<boolean> {
    const source = this.#fullestSource();
    this.#options.gauge.isRebalancing = source !== undefined;
    if (source === undefined) return false;
    const id = await this.#nextSegmentOn(source);
    const isMoved = id !== undefined && (await this.#move(id, source));
    this.#misses = isMoved ? 0 : this.#misses + 1;
    if (id === undefined || this.#misses >= MAX_MISSES) {
      this.#skippedUntil.set(source.node, this.#options.clock.monotonic() + SKIP_MS);
      this.#misses = 0;
    }
    return true;
  }

  #fullestSource(): MeasuredMember | undefined {
    const { members, settings, clock, gauge } = this.#options;
    if (!settings.rebalance) return undefined;
    const eligible = members.known.filter((member) => acceptsCopies(member) && member.presence !== 'away');
    // wait for nodes that are restarting, or are still measuring their copies
    if (!eligible.every(isMeasured)) return undefined;
    const self = eligible.find(({ node }) => node === members.self.node);
    if (self === undefined || self.isNearlyFull === true) return undefined;
    const isSource = ({ node, space }: MeasuredMember): boolean => {
      const startBytes = Math.max(settings.rebalanceThresholdBytes, START_SHARE * space.usedBytes);
      const isSkipped = (this.#skippedUntil.get(node) ?? 0) > clock.monotonic();
      return !isSkipped && excessBytes(space, self.space) > startBytes * (gauge.isRebalancing ? STOP_FRACTION : 1);
    };
    return eligible.filter(isSource).toSorted((a, b) => usedRatio(b.space) - usedRatio(a.space))[0];
  }

  /** Continues through the index from the previous segment, wrapping around once. */
  async #nextSegmentOn(source: Member): Promise<SegmentId | undefined> {
    const { index, members, clock } = this.#options;
    const { self, known } = members;
    const pace = new Pace(clock);
    const verdicts = new Map<Placement, boolean>();
    const isMovable = (placement: Placement): boolean => {
      if (placement.state !== 'SEALED' || !isAmong(source, placement.replicas)) return false;
      if (!verdicts.has(placement)) verdicts.set(placement, canReplace(placement.replicas, source, self, known));
      return verdicts.get(placement) === true;
    };
    for (let round = 0; round < 2; round++) {
      this.#cursor ??= index.entries();
      for (let next = this.#cursor.next(); next.done !== true; next = this.#cursor.next()) {
        if (isMovable(next.value[1])) return next.value[0];
        const turn = pace.step();
        if (turn !== undefined) await turn;
      }
      this.#cursor = undefined;
    }
    return undefined;
  }

  async #move(id: SegmentId, source: Member): Promise<boolean> {
    const { rows, members, healer, gauge, movedBytes } = this.#options;
    const known = await rows.get(id);
    if (known?.row.state !== 'SEALED' || !isAmong(source, known.row.replicas)) return false;
    const bytes = await members.of(source.node).size({ copy: known.row.copy, storage: source.storage });
    // other nodes may be taking replicas from the same source
    await gauge.measure();
    const [from, to] = await Promise.all([members.spaceOf(source.node), members.spaceOf(members.self.node)]);
    if (from === undefined || to === undefined || bytes === 0 || bytes > excessBytes(from, to)) return false;
    if (!(await healer.replace(known, source))) return false;
    movedBytes.value += bytes;
    await sleep(this.#options, PAUSE_MS);
    return true;
  }
}

function isMeasured(member: Member): member is MeasuredMember {
  return member.presence === 'up' && member.space !== undefined && member.space.isPartial !== true;
}

import { isStorageError, type SegmentId, type StorageError } from '@robustmq/core';
import { countMachines } from '@robustmq/core/internal/broker';
import { sleep } from '@robustmq/core/internal/runtime';
import { isDamage } from '../any-copy.ts';
import { acceptsCopies, canReplace, ensembleOf, isAmong } from '../placement.ts';
import type { Target } from '../replica/port.ts';
import type { ByteThrottle } from '../replica/replica.ts';
import { type Disk, isSameDisk, type SegmentRow } from '../rows.ts';
import type { KnownSegment } from '../segment-rows.ts';
import type { UpkeepOptions } from './options.ts';
import type { Placement } from './segment-index.ts';

export interface HealerOptions extends UpkeepOptions {
  readonly signal: AbortSignal;
  /** Throttles back-fill. */
  readonly pace: ByteThrottle;
  /** The segment's current target number of copies. */
  wanted(id: SegmentId, placement: Placement): number;
  /** See {@link Upkeep.damaged}. */
  damaged(id: SegmentId, copy: string, disk: Disk, error: StorageError): void;
}

type Step =
  { readonly type: 'copy' } | { readonly type: 'drop'; readonly ensemble: readonly Disk[]; readonly wanted: number };

/**
 * Copies a sealed segment to this node if it belongs here, and deletes the local copy if it does not. A node only ever
 * adds or removes itself, or takes the place of another.
 */
export class Healer {
  readonly #options: HealerOptions;

  constructor(options: HealerOptions) {
    this.#options = options;
  }

  /** Whether {@link heal} would do anything for a segment that has no unlisted copy on this node. */
  hasStep(id: SegmentId, placement: Placement): boolean {
    return this.#stepFor(id, placement, false) !== undefined;
  }

  /** Performs the segment's next repair step, if this node is responsible for it. The row must be freshly read. */
  async heal(known: KnownSegment): Promise<void> {
    const hasLocalCopy = await this.#options.replica.has(known.row.copy);
    const step = this.#stepFor(known.id, known.row, hasLocalCopy);
    if (step?.type === 'drop') await this.#drop(known, step.ensemble, step.wanted);
    else if (step?.type === 'copy' && (await this.#obtain(known, hasLocalCopy))) await this.#addSelfToRow(known);
  }

  /**
   * Copies a segment to this node, and then replaces `source` in the row with one commit, so the row never lists fewer
   * replicas or zones. Whichever of the two the row does not list afterwards drops its copy as a surplus one.
   * @returns whether the row now lists this node instead of `source`
   */
  async replace(known: KnownSegment, source: Disk): Promise<boolean> {
    const { members, rows, replica, logger } = this.#options;
    const { id, row } = known;
    const { self } = members;
    if (!(await this.#obtain(known, await replica.has(row.copy)))) return false;
    // read the new copy back, because the source may have the only other one
    if (!(await this.#isIntact(row))) return false;
    // the copy may have taken minutes
    const current = await rows.get(id);
    if (current?.row.copy !== row.copy) return false;
    if (!canReplace(current.row.replicas, source, self, await members.refresh())) return false;
    const replicas = current.row.replicas.map((disk) => (isSameDisk(disk, source) ? self : disk));
    if ((await rows.put(id, { ...current.row, replicas }, current.revision)) === undefined) return false;
    logger.debug({ segment: id, node: source.node }, 'a replica was moved here from a fuller node');
    return true;
  }

  #stepFor(id: SegmentId, placement: Placement, hasLocalCopy: boolean): Step | undefined {
    const { self, known: members } = this.#options.members;
    const { replicas } = placement;
    const wanted = this.#options.wanted(id, placement);
    const ensemble = ensembleOf(id, { replicas, wanted }, members);
    const completeCopies = replicas.filter((disk) => isAmong(disk, members));
    const isListed = isAmong(self, replicas);
    // a node that is only a broker is not a member, and must not replace the disks in the row with its own
    const hasLastCopy = hasLocalCopy && completeCopies.length === 0 && isAmong(self, members);
    if (isAmong(self, ensemble) ? !isListed : hasLastCopy) return { type: 'copy' };
    if (isAmong(self, ensemble) || !(isListed || hasLocalCopy)) return undefined;
    const isReplaced = ensemble.every((member) => member.presence === 'up' && isAmong(member, completeCopies));
    const eligible = members.filter(acceptsCopies);
    // if all nodes name the same machine, perhaps by mistake, keep the existing replicas rather than only one
    const possible = Math.min(eligible.length, Math.max(isListed ? 2 : 1, countMachines(eligible)));
    const isFull = ensemble.length >= Math.min(wanted, Math.max(1, possible));
    return isReplaced && isFull ? { type: 'drop', ensemble, wanted } : undefined;
  }

  /** @returns whether this node now has a complete, intact copy */
  async #obtain(known: KnownSegment, hasLocalCopy: boolean): Promise<boolean> {
    if (hasLocalCopy && (await this.#isIntact(known.row))) return true;
    const { known: members } = this.#options.members;
    const completeCopies = known.row.replicas.filter((disk) => isAmong(disk, members));
    return await this.#copy(known, completeCopies, hasLocalCopy);
  }

  /** Deletes the local copy after every remaining replica has verified its own. */
  async #drop({ id, row, revision }: KnownSegment, remaining: readonly Disk[], wanted: number): Promise<void> {
    const { members, rows, replica, clock, logger, damaged } = this.#options;
    const { copy, base, end } = row;
    const began = clock.monotonic();
    for (const disk of remaining)
      try {
        await members.of(disk.node).verify({ copy, storage: disk.storage }, { base, end });
      } catch (error) {
        if (isDamage(error)) damaged(id, copy, disk, error);
        throw error;
      }
    const tookMs = clock.monotonic() - began;
    // guarded by the revision that lists the remaining replicas, so two nodes cannot both leave while relying on each
    // other
    const replicas = row.replicas.filter((disk) => !isSameDisk(disk, members.self));
    if ((await rows.put(id, { ...row, replicas, wanted }, revision)) === undefined) return;
    await replica.delete(this.#localTarget(row));
    logger.info({ segment: id }, 'a surplus copy of a segment was dropped');
    // the verification was not throttled, so pause for as long as it took, to limit the load on those disks
    await sleep(this.#options, tookMs);
  }

  /** A replica that was unresponsive when the segment was sealed may still have a complete copy. */
  async #isIntact(row: SegmentRow): Promise<boolean> {
    try {
      await this.#options.replica.verify(this.#localTarget(row), row, this.#options.pace);
      return true;
    } catch (error) {
      if (isDamage(error)) return false;
      throw error;
    }
  }

  /** Adds this node to the row's replicas once the local copy is complete. */
  async #addSelfToRow({ id, row }: KnownSegment): Promise<void> {
    const { members, replica, rows, logger, wanted } = this.#options;
    const { copy, end, term } = row;
    for (let current = await rows.get(id); current?.row.copy === copy; current = await rows.get(id)) {
      // remove disks that are permanently gone, which only a fresh list can prove
      const { known } = members;
      const isAllKnown = current.row.replicas.every((disk) => isAmong(disk, known));
      const others = (isAllKnown ? known : await members.refresh()).filter(({ node }) => node !== members.self.node);
      const replicas = [...current.row.replicas.filter((disk) => isAmong(disk, others)), members.self];
      if (
        (await rows.put(id, { ...current.row, replicas, wanted: wanted(id, current.row) }, current.revision)) ===
        undefined
      )
        continue;
      await replica.seal(this.#localTarget(row), { term, end });
      logger.debug({ segment: id }, 'restored the local copy of a segment');
      return;
    }
  }

  /** Creates a local copy from the first replica that has an intact one. @returns false if none has */
  async #copy({ id, row }: KnownSegment, completeCopies: readonly Disk[], hasLocalCopy: boolean): Promise<boolean> {
    const { members, replica, damaged } = this.#options;
    const { copy, base, end, term } = row;
    const localTarget = this.#localTarget(row);
    for (const from of completeCopies.toSorted(
      (a, b) => Number(members.isAvoided(a.node)) - Number(members.isAvoided(b.node)),
    ))
      try {
        if (hasLocalCopy && (await this.#completePartialCopy(row, from))) return true;
        if (hasLocalCopy) {
          // keep the local data until another copy is verified, since it may still be useful
          await members.of(from.node).verify({ copy, storage: from.storage }, { base, end });
          await replica.delete(localTarget);
        }
        const uid = row.ingest?.uid ?? copy;
        await replica.fill(localTarget, { base, end, term, uid, from }, this.#options.pace);
        return true;
      } catch (error) {
        if (!isDamage(error)) throw error;
        damaged(id, copy, from, error);
      }
    return false;
  }

  /**
   * Completes a partial copy left by the writer by fetching the rest.
   * @returns false if that does not yield an intact copy
   */
  async #completePartialCopy(row: SegmentRow, from: Disk): Promise<boolean> {
    const { end, term } = row;
    try {
      // The whole segment is acknowledged, so it can be fetched in chunks of any size.
      await this.#options.replica.raise(
        this.#localTarget(row),
        { term, end, bytes: Number.POSITIVE_INFINITY, from },
        this.#options.pace,
      );
    } catch (error) {
      if (isStorageError(error, 'NODE_DOWN', 'TIMEOUT', 'CLOSED')) throw error;
      return false;
    }
    return await this.#isIntact(row);
  }

  #localTarget({ copy }: SegmentRow): Target {
    return { copy, storage: this.#options.members.self.storage };
  }
}

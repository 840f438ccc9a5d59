/**
 * Finds the other archives that hold segments of a topic, such as a tier that was removed from the topic but is not
 * empty yet. A manifest names them, because a reader without the cluster cannot derive them from the topic's settings.
 */

import { segmentCodec } from '../chain/chain.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { archiveTiers } from '../settings/tiers.ts';
import type { Topic } from '../topic.ts';
import { isListed } from './chains.ts';

interface Scan {
  readonly candidates: readonly string[];
  readonly found: Set<string>;
}

export class OtherInstances {
  readonly #meta: Meta;
  /** The last scan of each topic's chains, by topic id. */
  readonly #scans = new Map<string, Scan>();

  constructor(meta: Meta) {
    this.#meta = meta;
  }

  /** Those of `archives` that hold segments of the topic, except its engine and the tiers that readers open anyway. */
  async of({ id, settings }: Topic, archives: readonly string[]): Promise<string[]> {
    const tiers = archiveTiers(settings).map(({ to }) => to);
    const excluded = [settings.engine, ...(tiers.length > 1 ? tiers : [])];
    const candidates = archives.filter((name) => !excluded.includes(name)).sort();
    const known = this.#scans.get(id);
    const found = known?.candidates.join() === candidates.join() ? known.found : await this.#scan(id, candidates);
    return candidates.filter((name) => found.has(name));
  }

  /**
   * Call when a segment of the topic has been sealed on an instance, or is leaving it.
   * @returns whether the result for the topic may have changed
   */
  segmentChanged(topicId: string, instance: string, isSealed: boolean): boolean {
    const scan = this.#scans.get(topicId);
    if (!scan?.candidates.includes(instance) || (isSealed && scan.found.has(instance))) return false;
    return this.#scans.delete(topicId);
  }

  /** Drops the result for one topic, or for all. */
  forget(topicId?: string): void {
    if (topicId === undefined) this.#scans.clear();
    else this.#scans.delete(topicId);
  }

  async #scan(topicId: string, candidates: readonly string[]): Promise<Set<string>> {
    const found = new Set<string>();
    // stored first, so that a change during the scan discards it
    this.#scans.set(topicId, { candidates, found });
    if (candidates.length === 0) return found;
    try {
      for await (const { key, value } of rowsOf(this.#meta, `chain/${topicId}/`)) {
        const row = segmentCodec.decode(value, key);
        if (candidates.includes(row.instance) && isListed(row, row.instance)) found.add(row.instance);
        if (found.size === candidates.length) break;
      }
    } catch (error) {
      this.#scans.delete(topicId);
      throw error;
    }
    return found;
  }
}

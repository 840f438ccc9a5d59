import { isDeepStrictEqual } from 'node:util';
import type { TopicEvent } from '../adapter.ts';
import { Condition } from '../runtime/async/condition.ts';
import type { Clock } from '../runtime/world.ts';
import { getTopicHold } from '../settings/hold.ts';
import type { Topic } from '../topic.ts';
import { originalOf } from '../topics/restored-start.ts';
import { Allowance } from './allowance.ts';

/** Changes of topics that a restore must not miss, such as a deletion. They get a manifest ahead of the schedule. */
export class UrgentChanges {
  /** The Meta revision of the newest one. */
  #revision = 0;
  /** Set until a manifest is begun, because a change of the topic rules gives a topic no new revision. */
  #isAltered = false;
  /** Whether the manifest in progress has cleared `#isAltered`. */
  #wasAltered = false;
  readonly #writes: Allowance;
  readonly #waits: Allowance;
  readonly #changed = new Condition();
  /** By id, the topics that use the store or have used it. */
  readonly #topics = new Map<string, Topic>();
  #listedUpTo = 0;

  constructor(clock: Clock, intervalMs: number) {
    this.#writes = new Allowance(clock, intervalMs);
    this.#waits = new Allowance(clock, intervalMs);
  }

  /** When a manifest should be written, in monotonic ms. */
  get dueAt(): number {
    return this.#isAltered || this.#revision > this.#listedUpTo ? this.#writes.availableAt : Number.POSITIVE_INFINITY;
  }

  /** Call with every event. @returns whether a restore without it would lose records, or bring a topic back */
  note(event: TopicEvent, revision: number, usesStore: boolean): boolean {
    if (!this.#track(event, usesStore)) return false;
    this.#isAltered ||= event.type === 'altered';
    this.#revision = Math.max(this.#revision, revision);
    return true;
  }

  /** Call before a manifest reads the topics, with the revision up to which the last one has the changes. */
  begin(listedUpTo = 0): { readonly isUrgent: boolean; readonly urgentUpTo: number } {
    this.#wasAltered = this.#isAltered;
    this.#isAltered = false;
    return {
      isUrgent: this.#wasAltered || this.#revision > listedUpTo,
      urgentUpTo: Math.max(this.#revision, listedUpTo),
    };
  }

  /** Call when an urgent manifest has been written. */
  written(documents: number): void {
    this.#wasAltered = false;
    this.#writes.spend(documents);
  }

  failed(): void {
    this.#isAltered ||= this.#wasAltered;
  }

  /** Call while another node writes the manifests. */
  standBy(): void {
    this.#isAltered = false;
  }

  /** Whether the shard may have segments that no write-ahead object shows. @param shard `<topic id>/<shard>` */
  needsListing(shard: string): boolean {
    const topic = this.#topics.get(shard.slice(0, shard.indexOf('/')));
    return topic !== undefined && ((topic.mirror ?? topic.promoted) !== undefined || arrivesWithRecords(topic));
  }

  /** Call when a manifest of any node has the changes up to this revision. */
  listed(revision = 0): void {
    this.#listedUpTo = Math.max(this.#listedUpTo, revision);
    if (revision >= this.#revision) this.#waits.isLate = false;
    this.#changed.notifyAll();
  }

  /** Waits briefly for a manifest with the change of this revision, if that may be urgent. */
  async wait(revision: number): Promise<void> {
    if (revision <= this.#listedUpTo || revision > this.#revision) return;
    let isOver = false;
    await this.#waits.waitFor(() => this.#changed.until(() => isOver || revision <= this.#listedUpTo));
    isOver = true;
    this.#changed.notifyAll();
  }

  #track({ type, topic }: TopicEvent, usesStore: boolean): boolean {
    const before = this.#topics.get(topic.id);
    if (type === 'deleted') return this.#topics.delete(topic.id) || usesStore;
    if (usesStore || before !== undefined) this.#topics.set(topic.id, topic);
    if (before === undefined) return usesStore && arrivesWithRecords(topic);
    return !isDeepStrictEqual(essentialsOf(before), essentialsOf(topic));
  }
}

/**
 * For a topic that appears: whether it is a copy, or returns after its deletion. Only a manifest shows its
 * segments.
 */
export function arrivesWithRecords(topic: Topic): boolean {
  return topic.undo !== undefined || originalOf(topic) !== undefined;
}

/** A mirror stores some records as sealed segments, which a restore finds only through a manifest. */
function essentialsOf(topic: Topic): unknown[] {
  const { settings, promoted } = topic;
  return [settings.retention, settings.cleanup, promoted?.at, getTopicHold(topic)?.id, topic.undo?.turn];
}

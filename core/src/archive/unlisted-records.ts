/**
 * For topics with `archive.within`: tracks the records that a restore from the archive would miss. It works from Meta
 * alone, so every node reports all shards, including those that are not open or whose owner is down.
 */

import { firstAppendAt, type SegmentRow, segmentCodec } from '../chain/chain.ts';
import type { StorageProblem } from '../engine/status.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { formatUnit } from '../runtime/units.ts';
import type { Clock } from '../runtime/world.ts';
import type { Topic } from '../topic.ts';
import { listOfTopics } from '../topics/policy-risks.ts';
import { manifestKey, manifestRowCodec } from './manifest-row.ts';
import type { UnlistedStatus } from './unlisted-status.ts';

interface Unlisted {
  /** The wall time of the segment's first record. */
  readonly since: number;
  /** The Meta revision of its move to the archive, once it has moved. */
  readonly movedAt?: number;
}

interface TrackedTopic {
  readonly name: string;
  readonly to: string;
  /** Absent for a topic that only shares transactions with others. */
  withinMs: number | undefined;
  /** By the key of the segment's row. */
  readonly segments: Map<string, Unlisted>;
  /** Until the topic's rows have been read: the keys for which the watch has delivered a newer state. */
  watched: Set<string> | undefined;
}

export class UnlistedRecords {
  readonly #meta: Meta;
  readonly #clock: Clock;
  readonly #topics = new Map<string, TrackedTopic>();
  /** The revision up to which each instance's documents list the moves to it. */
  readonly #listedUpTo = new Map<string, number>();

  constructor(meta: Meta, clock: Clock) {
    this.#meta = meta;
    this.#clock = clock;
  }

  /** Call with each new or changed topic. @returns whether {@link load} must follow */
  track({ id, name, settings }: Topic, isLinked = false): boolean {
    const { to, within: withinMs } = settings.archive;
    const known = this.#topics.get(id);
    if (withinMs === undefined && !isLinked) this.forget(id);
    else if (known?.to === to) known.withinMs = withinMs;
    else this.#topics.set(id, { name, to, withinMs, segments: new Map(), watched: new Set() });
    return this.#topics.get(id)?.watched !== undefined;
  }

  forget(topicId: string): void {
    this.#topics.delete(topicId);
  }

  /** Reads the rows that a topic had before it was tracked. */
  async load(topicId: string): Promise<void> {
    const topic = this.#topics.get(topicId);
    if (topic?.watched === undefined) return;
    const found = await this.#meta.get(manifestKey(topic.to));
    if (found !== undefined) this.listed(topic.to, manifestRowCodec.decode(found.value, found.key).movesUpTo);
    for await (const { key, value, revision } of rowsOf(this.#meta, `chain/${topicId}/`))
      if (!topic.watched.has(key)) this.#update(topic, key, segmentCodec.decode(value, key), revision);
    topic.watched = undefined;
  }

  /** @param row `undefined` if it was deleted */
  rowChanged(key: string, row: SegmentRow | undefined, revision: number): void {
    const topic = this.#topics.get(key.split('/')[1] ?? '');
    if (topic === undefined) return;
    topic.watched?.add(key);
    if (row !== undefined) this.#update(topic, key, row, revision);
    // a full disk drops the source of a move before its copy is listed
    else if (topic.segments.get(key)?.movedAt === undefined) topic.segments.delete(key);
  }

  listed(instance: string, movesUpTo = 0): void {
    if (movesUpTo <= (this.#listedUpTo.get(instance) ?? 0)) return;
    this.#listedUpTo.set(instance, movesUpTo);
    for (const { to, segments } of this.#topics.values())
      for (const [key, { movedAt }] of segments)
        if (to === instance && movedAt !== undefined && movedAt <= movesUpTo) segments.delete(key);
  }

  /** @param groups topics whose transactions a restore shows only as far as all of them have them */
  status(groups: readonly (readonly Topic[])[] = []): UnlistedStatus[] {
    const ages = new Map<string, number>();
    for (const group of groups) {
      const oldest = this.ageMs(group);
      for (const { id } of group) ages.set(id, oldest);
    }
    return [...this.#topics].flatMap(([id, { name, to, withinMs }]) =>
      withinMs === undefined ? [] : { topic: name, to, withinMs, ageMs: ages.get(id) ?? this.ageMs([{ id }]) },
    );
  }

  /** The age of the oldest record of these topics that no manifest lists, or 0. */
  ageMs(topics: readonly Pick<Topic, 'id'>[]): number {
    const wall = Math.floor(this.#clock.wall());
    let oldest = wall;
    for (const { id } of topics)
      for (const { since } of this.#topics.get(id)?.segments.values() ?? []) oldest = Math.min(oldest, since);
    return wall - oldest;
  }

  #update({ to, segments }: TrackedTopic, key: string, row: SegmentRow, revision: number): void {
    const isMoved = row.movedTo === to && revision > (this.#listedUpTo.get(to) ?? 0);
    const isLive = row.state === 'OPEN' || row.state === 'RECOVERING' || row.state === 'SEALED';
    if (row.archived === true || row.instance === to || !(isMoved || isLive)) {
      segments.delete(key);
      return;
    }
    // a segment that was opened before `within` was set has no time yet
    const seenAt = segments.get(key)?.since ?? Math.floor(this.#clock.wall());
    segments.set(key, { since: Math.min(firstAppendAt(row) || seenAt, seenAt), ...(isMoved && { movedAt: revision }) });
  }
}

/** One warning for each instance with topics that exceed their `archive.within`. */
export function overdueWarnings(topics: readonly UnlistedStatus[]): StorageProblem[] {
  const overdue = topics.filter(({ ageMs, withinMs }) => ageMs > withinMs).sort((a, b) => b.ageMs - a.ageMs);
  return [...new Set(overdue.map(({ to }) => to))].map((where) => {
    const own = overdue.filter(({ to }) => to === where);
    const age = formatUnit('ms', Math.ceil((own[0]?.ageMs ?? 0) / 1000) * 1000);
    const names = listOfTopics(own.map(({ topic }) => topic));
    const detail = `a restore would miss records that are up to ${age} old, which exceeds archive.within of ${names}`;
    return { code: 'ARCHIVE_OVERDUE', where, detail };
  });
}

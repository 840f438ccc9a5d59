import { RobustError, type Topic } from '@robustmq/core';
import { ERRORS } from '../error-codes.ts';
import type { CommitCommand } from '../groups/commands.ts';
import { splitIntoSteps } from '../groups/offset-commit.ts';
import type { Position } from '../groups/records.ts';
import { MAX_TOMBSTONES } from '../groups/step-context.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { cannotStore, LocalGroups, type LocalOptions, positionKey } from './local-groups.ts';
import { type GroupsOptions, SourceGroups, type SourcePosition } from './source-groups.ts';
import type { SourceView } from './source-view.ts';

export type PositionsOptions = GroupsOptions & LocalOptions;

export interface CopiedGroup {
  readonly group: string;
  readonly positions: readonly SourcePosition[];
  /** The copies that the source no longer has. */
  readonly deleted: readonly Position[];
  /** The keys of the positions whose partitions are consumed here. */
  readonly consumed: ReadonlySet<string>;
}

type Offset = CommitCommand['offsets'][number];

/**
 * Copies the positions that the source's groups have in these mirrored topics, capped at our ends. Works on any node.
 * The coordinator decides which of them apply (see groups/copied-offsets.ts).
 * @throws the first failure, after everything else has been copied
 */
export async function copyPositions(options: PositionsOptions, topics: readonly Topic[]): Promise<void> {
  if (topics.length === 0 || options.config.groups.length === 0) return;
  const source = await SourceGroups.list(options, topics);
  await new PositionsRound(options, source).run(topics);
  if (source.failures[0] !== undefined) throw source.failures[0].error;
}

/** Adds its failures to those of `source`. */
export class PositionsRound {
  readonly local: LocalGroups;
  readonly #options: PositionsOptions;
  readonly #source: SourceGroups;
  readonly #topicsById = new Map<string, Topic>();
  readonly #ends = new Map<string, number>();

  constructor(options: PositionsOptions, source: SourceGroups) {
    this.local = new LocalGroups(options);
    this.#options = options;
    this.#source = source;
  }

  async run(wanted: readonly Topic[], onCopied?: (copied: CopiedGroup) => Promise<void>): Promise<void> {
    const { view, failures } = this.#source;
    for (const topic of wanted)
      if (isOriginOf(topic, view)) this.#topicsById.set(topic.id, topic);
      else {
        const message = `the source does not show the topic that ${topic.name} was copied from`;
        failures.push({ topic: topic.name, error: new RobustError('SOURCE_UNAVAILABLE', message) });
      }
    const topics = [...this.#topicsById.values()];
    const known = await this.local.copiedIn(topics, (error) => failures.push({ error }));
    await this.#source.read(topics, known, async (group, all, unread) => {
      const deleted = known.has(group) ? await this.#deleteOthers(group, all, unread) : [];
      const capped = await Promise.all(all.map((one) => this.#capped(one)));
      const positions = all.filter((_, at) => capped[at] !== undefined);
      const consumed = await this.#store(
        group,
        capped.flatMap((one) => one ?? []),
      );
      if (positions.length + deleted.length > 0) await onCopied?.({ group, positions, deleted, consumed });
    });
  }

  async #deleteOthers(
    group: string,
    kept: readonly SourcePosition[],
    unread: ReadonlySet<string>,
  ): Promise<Position[]> {
    const others = await this.local.positionsOf(group);
    for (const { topic, partition } of kept) others.delete(positionKey(topic.id, partition));
    const all = [...others.values()].flatMap(({ topicId, partition, committed }) => {
      const topic = this.#topicsById.get(topicId);
      return committed.isCopy && topic !== undefined && !unread.has(topic.name) ? { topicId, partition } : [];
    });
    for (const [isLastCopy, own] of Map.groupBy(all, this.#isLastCopy))
      for (let at = 0; at < own.length; at += MAX_TOMBSTONES) {
        const deleted = own.slice(at, at + MAX_TOMBSTONES).filter(this.#isCurrent);
        await this.local.store(group, { offsets: [], deleted, isLastCopy });
      }
    return all;
  }

  /** @returns none for a partition that is not here yet; undefined after a failure */
  async #capped({ topic, partition, offset: sourceOffset, metadata }: SourcePosition): Promise<Offset[] | undefined> {
    if (partition >= topic.shards) return [];
    const key = positionKey(topic.id, partition);
    try {
      let end = this.#ends.get(key) ?? 0;
      if (end < sourceOffset) end = await this.local.endOf(topic, partition);
      this.#ends.set(key, end);
      const offset = Math.min(sourceOffset, end);
      // the source's leader epochs mean nothing here
      return [{ topicId: topic.id, topic: topic.name, partition, offset, sourceOffset, leaderEpoch: -1, metadata }];
    } catch (error) {
      this.#source.failures.push({ error, topic: topic.name });
      return undefined;
    }
  }

  async #store(group: string, all: readonly Offset[]): Promise<CopiedGroup['consumed']> {
    const consumed = new Set<string>();
    for (const [isLastCopy, own] of Map.groupBy(all, this.#isLastCopy))
      for (const step of splitIntoSteps(group, own)) {
        const offsets = step.filter(this.#isCurrent);
        const errors = await this.local.store(group, { offsets, isLastCopy });
        for (const [at, { topicId, topic = '', partition }] of offsets.entries()) {
          const error = errors[at] ?? 'NONE';
          if (error === 'UNKNOWN_MEMBER_ID') consumed.add(positionKey(topicId, partition));
          else if (error !== 'NONE') {
            const isTooLarge = error === 'OFFSET_METADATA_TOO_LARGE';
            const hint = isTooLarge ? 'Raise brokers.kafka.offsetMetadataMaxBytes' : 'Delete unused groups here';
            this.#source.failures.push({ group, topic, error: cannotStore(group, error, hint) });
          }
        }
      }
    return consumed;
  }

  readonly #isLastCopy = ({ topicId }: Position): boolean =>
    this.#topicsById.get(topicId)?.mirror?.state === 'promoting';

  /** A slow round must not overwrite what a promotion has copied since. */
  readonly #isCurrent = ({ topicId }: Position): boolean =>
    this.#options.storage.topicById(topicId)?.mirror?.state === this.#topicsById.get(topicId)?.mirror?.state;
}

/** Positions in a recreated topic, or in another cluster, say nothing about our records. */
export function isOriginOf(
  topic: Topic,
  view: SourceView,
  origin: Topic['mirror' | 'promoted'] = topic.mirror,
): boolean {
  const listed = view.topics.get(topic.name);
  if (origin?.clusterId !== view.clusterId || listed?.errorCode !== ERRORS.NONE) return false;
  return origin.topicId === '' || listed.topicId === ZERO_UUID || listed.topicId === origin.topicId;
}

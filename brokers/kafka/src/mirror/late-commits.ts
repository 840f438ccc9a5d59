import type { Topic } from '@robustmq/core';
import { selects } from '@robustmq/core/internal/mirror';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { forgottenSourceOffset } from '../stored/forgotten-offsets.ts';
import type { SourceClient } from './client/source-client.ts';
import { isResponsible, type MirrorContext } from './context.ts';
import { reasonOf } from './errors.ts';
import type { Finding } from './findings.ts';
import { isOriginOf } from './groups.ts';
import { LocalGroups, positionKey } from './local-groups.ts';
import { SourceGroups, type SourcePosition } from './source-groups.ts';
import type { SourceView } from './source-view.ts';

const ADVICE = 'Move its consumers here, and then delete its positions at the source';

interface Options extends MirrorContext {
  readonly config: SourceConfig;
  readonly client: SourceClient;
}

interface Watched {
  /** By position key: the source's offset at the promotion. It outlasts the deletion of the group here. */
  readonly accepted: ReadonlyMap<string, number>;
  /** By topic id: one of the positions that have changed since. */
  readonly late: ReadonlyMap<string, SourcePosition>;
}

/** Watches the source's positions in promoted topics, because a consumer may have been left behind there. */
export class LateCommits {
  readonly #options: Options;
  readonly #byGroup = new Map<string, Watched>();
  /** The ids of the topics that the last round watched. */
  #topicIds = new Set<string>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** By topic id. They name no group, because a user who may describe the topic may not be allowed to see it. */
  errors(): (readonly [id: string, error: string])[] {
    const late = new Map([...this.#byGroup.values()].flatMap((watched) => [...watched.late]));
    return [...late].map(([id, { partition, offset }]) => [
      id,
      `a group has committed a position at the source that this cluster lacks: offset ${offset} in partition ${partition}. ` +
        `robust-server mirror verify names the group. ${ADVICE}`,
    ]);
  }

  async round(view: SourceView): Promise<void> {
    const { storage, config, logger } = this.#options;
    const promoted = [...storage.topics()].filter((topic) => topic.promoted?.source === config.name);
    const topics = this.#watchedOf(view, promoted);
    const failed = (err: unknown): void => logger.debug({ err }, 'a source cannot be checked for late commits');
    if (topics.length > 0 && isResponsible(this.#options, promoted))
      return await this.#check(topics, failed).catch(failed);
    this.#byGroup.clear();
    this.#topicIds.clear();
  }

  /** Checks these promoted topics now. Works on any node. */
  async compare(view: SourceView, promoted: readonly Topic[]): Promise<Finding[]> {
    const topics = this.#watchedOf(view, promoted);
    if (topics.length === 0) return [];
    const findings: Finding[] = [];
    const source = await SourceGroups.list(this.#options, []);
    const local = new LocalGroups(this.#options);
    const known = await local.copiedIn(topics, (error) => source.failures.push({ error }));
    await source.read(topics, known, async (group, positions) => {
      if (positions.length === 0) return;
      for (const { topic, partition, offset } of (await this.#checkGroup(group, positions, local)).late.values()) {
        const message = `the group ${group} has offset ${offset} in partition ${partition} at the source, which was committed after the promotion, or deleted here. ${ADVICE}`;
        findings.push({ check: 'positions', kind: 'different', topic: topic.name, group, message });
      }
    });
    for (const { error, ...about } of source.failures)
      findings.push({ ...about, check: 'positions', kind: 'unknown', message: reasonOf(error) });
    return findings;
  }

  #watchedOf(view: SourceView, promoted: readonly Topic[]): Topic[] {
    const { topics, groups } = this.#options.config;
    return promoted.filter(
      (one) => groups.length > 0 && selects(topics, one.name) && isOriginOf(one, view, one.promoted),
    );
  }

  async #check(topics: readonly Topic[], failed: (error: unknown) => void): Promise<void> {
    const source = await SourceGroups.list(this.#options, []);
    const local = new LocalGroups(this.#options);
    const known = [...this.#byGroup.keys(), ...(await local.copiedIn(topics, failed))];
    await source.read(topics, known, async (group, positions, unread) => {
      if (unread.size > 0) return;
      if (positions.length === 0) this.#byGroup.delete(group);
      else this.#byGroup.set(group, await this.#checkGroup(group, positions, local));
    });
    if (source.failures[0] !== undefined) throw source.failures[0].error;
    this.#topicIds = new Set(topics.map(({ id }) => id));
  }

  async #checkGroup(group: string, positions: readonly SourcePosition[], local: LocalGroups): Promise<Watched> {
    const before = this.#byGroup.get(group);
    const stored = await local.positionsOf(group);
    const [accepted, late] = [new Map<string, number>(), new Map<string, SourcePosition>()];
    for (const position of positions) {
      const { topic, partition, offset } = position;
      const key = positionKey(topic.id, partition);
      const here = stored.get(key)?.committed;
      const assumed = this.#topicIds.has(topic.id) ? undefined : forgottenSourceOffset(topic, offset, here?.offset);
      const expected = before?.accepted.get(key) ?? here?.sourceOffset ?? assumed ?? -1;
      accepted.set(key, expected);
      if (offset !== expected) late.set(topic.id, position);
    }
    return { accepted, late };
  }
}

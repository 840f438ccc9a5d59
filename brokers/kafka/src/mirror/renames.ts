import { isStorageError, type Topic } from '@robustmq/core';
import { selects } from '@robustmq/core/internal/mirror';
import { Loop } from '@robustmq/core/internal/runtime';
import type { MirrorContext } from './context.ts';
import type { Reports } from './reports.ts';
import type { Source } from './source.ts';

const MAX_INTERVAL_MS = 5000;

/**
 * Hands the topics of a source that is no longer configured to a source with the same cluster id. It waits until no
 * running node has the old name, or nodes would rename them back and forth during a rolling restart.
 */
export class Renames {
  readonly #context: MirrorContext;
  readonly #sources: ReadonlyMap<string, Source>;
  readonly #reports: Reports;
  readonly #loop: Loop;

  constructor(context: MirrorContext, sources: ReadonlyMap<string, Source>, reports: Reports) {
    this.#context = context;
    this.#sources = sources;
    this.#reports = reports;
    const intervalMs = Math.min(
      MAX_INTERVAL_MS,
      ...[...sources.values()].map(({ config }) => config.refreshIntervalMs),
    );
    this.#loop = new Loop({
      ...context,
      name: 'mirror renames',
      intervalMs,
      round: () => this.#round().catch(ignoreConflict),
    });
    if (sources.size > 0) this.#loop.start(intervalMs / 10);
  }

  close(): void {
    void this.#loop.stop();
  }

  async #round(): Promise<void> {
    const { storage, mirrors, logger, signal } = this.#context;
    for (const [from, topics] of Map.groupBy(storage.topics(), (topic) => (topic.mirror ?? topic.promoted)?.source)) {
      if (from === undefined || this.#sources.has(from)) continue;
      const successors = this.#successorsOf(topics);
      if (successors.length === 0 || (await this.#reports.sourcesElsewhere())?.includes(from) !== false) continue;
      for (const [to, moved] of Map.groupBy(successors, ({ source }) => source)) {
        await this.#context.beforeRename?.(from, to);
        for (const { topic } of moved) if (!signal.aborted) await mirrors.renameSource(topic, from, to);
        logger.info({ from, to, topics: moved.length }, 'a source was renamed');
      }
    }
  }

  /**
   * Several sources may name one cluster, and removing one of them is not a rename. So a mirror that no source selects
   * moves only with those that one does. It moves first, in case the round is interrupted.
   */
  #successorsOf(topics: readonly Topic[]): { readonly topic: Topic; readonly source: string }[] {
    const found = topics.map((topic) => {
      const clusterId = (topic.mirror ?? topic.promoted)?.clusterId;
      const same = [...this.#sources.values()].filter(({ view }) => clusterId !== '' && view?.clusterId === clusterId);
      return { topic, same, selecting: same.find(({ config }) => selects(config.topics, topic.name)) };
    });
    const renamed = new Set(found.map(({ selecting }) => selecting));
    found.sort((a, b) => Number(a.selecting !== undefined) - Number(b.selecting !== undefined));
    return found.flatMap(({ topic, same, selecting }) => {
      const source = selecting ?? same.find((one) => renamed.has(one)) ?? (topic.promoted && same[0]);
      return source === undefined ? [] : { topic, source: source.config.name };
    });
  }
}

/** Another node is renaming the same topics. */
function ignoreConflict(error: unknown): void {
  if (!isStorageError(error, 'META_GUARD_FAILED')) throw error;
}

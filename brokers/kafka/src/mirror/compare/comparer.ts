import { StorageError } from '@robustmq/core';
import { selects } from '@robustmq/core/internal/mirror';
import { type MirrorContext, notMirrored } from '../context.ts';
import type { Reports } from '../reports.ts';
import type { Source } from '../source.ts';
import type { Selection } from '../status.ts';
import { type Purpose, SourceComparison } from './source-comparison.ts';

/** The one comparison behind `verify`, `promote` and its dry run. */
export class Comparer {
  readonly #context: MirrorContext;
  readonly #sources: ReadonlyMap<string, Source>;
  readonly #reports: Reports;

  constructor(context: MirrorContext, sources: ReadonlyMap<string, Source>, reports: Reports) {
    this.#context = context;
    this.#sources = sources;
    this.#reports = reports;
  }

  /** @throws TOPIC_UNKNOWN, INVALID_ARGUMENT if a name belongs to no source; the signal's reason */
  async compare(selection: Selection, purpose: Purpose): Promise<SourceComparison[]> {
    const bySource = selection.topics && Map.groupBy(new Set(selection.topics), (name) => this.#sourceOf(name));
    const comparisons = [...(bySource?.keys() ?? this.#sourcesNamed(selection.source))].map((name) => {
      const own = { ...selection, topics: bySource?.get(name) };
      return new SourceComparison(this.#context, this.#reports, name, this.#sources.get(name), own, purpose);
    });
    await Promise.all(comparisons.map((one) => one.run()));
    return comparisons;
  }

  #sourceOf(name: string): string {
    const { mirror, promoted } = this.#context.storage.topic(name) ?? {};
    const selecting = [...this.#sources.values()].filter(({ config }) => selects(config.topics, name));
    const source =
      (mirror ?? promoted)?.source ??
      (selecting.find(({ view }) => view?.topics.has(name)) ?? selecting[0])?.config.name;
    if (source === undefined) throw notMirrored(this.#context, name);
    return source;
  }

  /** Includes the sources that have mirrors, but are no longer configured. */
  #sourcesNamed(wanted: string | undefined): string[] {
    const used = [...this.#context.storage.topics()].flatMap(
      ({ mirror, promoted }) => (mirror ?? (wanted === undefined ? undefined : promoted))?.source ?? [],
    );
    const names = [...new Set([...this.#sources.keys(), ...used])].filter((name) => name === (wanted ?? name));
    if (names.length > 0) return names;
    throw new StorageError(
      'TOPIC_UNKNOWN',
      `there is no mirrored topic ${wanted === undefined ? 'here' : `of the source ${wanted}`}`,
      {
        hint: `Configured sources: ${[...this.#sources.keys()].join(', ') || 'none'}`,
      },
    );
  }
}

import { RobustError, type Topic } from '@robustmq/core';
import type { SchemaRow } from './schema.ts';
import type { SchemaStore } from './store.ts';

/** Far above what a registry that counts from 1 reaches. */
const OWN_IDS_ABOVE = 1_000_000_000;

export type WantedSchemas = { readonly subject: string; readonly source: string } | { readonly id: number };

/** The registries of the configured sources. */
export interface SchemaSources {
  /** Whether records with ids that are new to us may be here, or may still arrive. */
  isAnyFollowed(): boolean;
  /** Fetches what they have of a subject, or of a schema id, now. */
  copy(wanted: WantedSchemas): Promise<void>;
  /** Records in `sameAt` whether the source has our schema under this id. */
  compare(id: number, source: string): Promise<void>;
}

/** Keeps our schema ids apart from those in mirrored records, which another registry gave out. */
export class SourceIds {
  sources: SchemaSources | undefined;
  readonly #store: SchemaStore;

  constructor(store: SchemaStore) {
    this.#store = store;
  }

  /** The id for a schema that is registered here. */
  next(): number {
    return Math.max(this.#store.head.lastId, this.sources?.isAnyFollowed() ? OWN_IDS_ABOVE : 0) + 1;
  }

  all(): number[] {
    return [...this.#store.schemas.keys()].sort((a, b) => a - b);
  }

  /** Undefined unless both sides are known to have the id. */
  isSameAt(id: number, source: string): boolean | undefined {
    return this.#row(id)?.sameAt?.find(([name]) => name === source)?.[1];
  }

  /** Whether any schema here has been compared with the source's registry, or copied from it. */
  hasCompared(source: string): boolean {
    for (const id of this.#store.schemas.keys()) if (this.isSameAt(id, source) !== undefined) return true;
    return false;
  }

  /** Whether the id in a record of the topic, at an unknown offset, may be from a registry that we have not seen. */
  mayBeCopied(id: number, { mirror, promoted }: Topic): boolean {
    if (promoted === undefined) return mirror !== undefined;
    return id <= OWN_IDS_ABOVE && promoted.ends.some((end) => end > 0) && !this.hasCompared(promoted.source);
  }

  /** Whether our schema is known to be the one that the source's records mean by this id. */
  isConfirmed(id: number, source: string): boolean {
    const row = this.#row(id);
    // only an import sets `key`, and one without a source is the operator's
    return this.isSameAt(id, source) ?? (row?.key !== undefined && row.sameAt === undefined);
  }

  /** The ids that are another schema at the source, or that it may still give to one. */
  clashingWith(source: string): number[] {
    return this.all().filter((id) => !(this.isSameAt(id, source) ?? (id > OWN_IDS_ABOVE || this.#row(id)?.key)));
  }

  /**
   * Call this before a reader gets our schema for an id that it found in a record of the topic.
   * @param isCopied the record is known to be from the topic's source
   * @throws SCHEMA_ID_AMBIGUOUS, SOURCE_UNAVAILABLE, BACKPRESSURE
   */
  async check(id: number, topic: Topic, isCopied: boolean = topic.mirror !== undefined): Promise<void> {
    const source = (topic.mirror ?? topic.promoted)?.source;
    if (source === undefined) return;
    if (this.isSameAt(id, source) === undefined) await this.sources?.compare(id, source);
    if (this.isSameAt(id, source) === false) throw clash(id, source);
    if (isCopied && !this.isConfirmed(id, source))
      throw new RobustError(
        'SCHEMA_ID_AMBIGUOUS',
        `the id ${id} may belong to another schema at the source ${source}`,
        {
          hint: "Read mirrored records with the source's registry, or set the source's schemaRegistry",
        },
      );
  }

  /**
   * For a reader whose topic is unknown. It may be one of our own, so this never waits for a source.
   * @param hasTopics whether records of the source are stored here
   * @throws SCHEMA_ID_AMBIGUOUS
   */
  checkKnown(id: number, hasTopics: (source: string) => boolean = () => true): void {
    for (const [source, isSame] of this.#row(id)?.sameAt ?? [])
      if (!isSame && hasTopics(source)) throw clash(id, source);
  }

  #row(id: number): SchemaRow | undefined {
    return this.#store.schemas.get(id);
  }
}

function clash(id: number, source: string): RobustError {
  return new RobustError('SCHEMA_ID_AMBIGUOUS', `the id ${id} belongs to another schema at the source ${source}`, {
    hint: "Read mirrored records with the source's registry, or permanently delete the schema here",
  });
}

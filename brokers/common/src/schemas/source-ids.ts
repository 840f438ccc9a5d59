import { RobustError, type Topic } from '@robustmq/core';
import type { SchemaRow } from './schema.ts';
import type { SchemaStore } from './store.ts';

/** Far above what a registry that counts from 1 reaches. */
const OWN_IDS_ABOVE = 1_000_000_000;

export type WantedSchemas = { readonly subject: string; readonly source: string } | { readonly id: number };

/** The registries of the configured sources. */
export interface SchemaSources {
  readonly names: readonly string[];
  /** Whether records with ids that are new to us may still arrive. */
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
    return this.#sameAt(id).find(([name]) => name === source)?.[1];
  }

  /**
   * Call this before a reader gets our schema for an id that it found in a record.
   * @param topics those that the record may be from, if they are known
   * @throws SCHEMA_ID_AMBIGUOUS, SOURCE_UNAVAILABLE, BACKPRESSURE
   */
  async check(id: number, topics: (() => Iterable<Topic>) | undefined): Promise<void> {
    for (const source of new Set([...this.#sameAt(id).map(([name]) => name), ...(this.sources?.names ?? [])])) {
      const isSame = this.isSameAt(id, source);
      if (isSame) continue;
      if (topics && ![...topics()].some(({ mirror, promoted }) => (mirror ?? promoted)?.source === source)) continue;
      if (isSame === undefined) await this.sources?.compare(id, source);
      if (this.isSameAt(id, source) === false)
        throw new RobustError('SCHEMA_ID_AMBIGUOUS', `the id ${id} belongs to another schema at the source ${source}`, {
          hint: "Read mirrored records with the source's registry, or permanently delete the schema here",
        });
    }
  }

  #sameAt(id: number): NonNullable<SchemaRow['sameAt']> {
    const row: SchemaRow | undefined = this.#store.schemas.get(id);
    return row?.sameAt ?? [];
  }
}

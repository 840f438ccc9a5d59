/** Releases up to 0.1.2 did not list the gaps that are older than a table, but stored where they end. */
export interface OldGaps {
  /** By shard. */
  readonly oldGapsEnd?: Readonly<Record<number, number>>;
}

/** The first offset, from `from` on, at which a gap that the row does not list means missed records. */
export function firstMissable({ oldGapsEnd }: OldGaps, shard: number, from: number): number {
  return Math.max(from, oldGapsEnd?.[shard] ?? 0);
}

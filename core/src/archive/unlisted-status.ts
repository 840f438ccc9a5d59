/** What a restore from the archive would miss of a topic with `archive.within`. */
export interface UnlistedStatus {
  readonly topic: string;
  readonly to: string;
  readonly withinMs: number;
  /** The age of the oldest record that no manifest lists, here or in a topic of the same transactions, or 0. */
  readonly ageMs: number;
}

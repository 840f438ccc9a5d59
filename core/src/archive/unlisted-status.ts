/** What a restore from the archive would miss of a topic with `archive.within`. */
export interface UnlistedStatus {
  readonly topic: string;
  readonly to: string;
  readonly withinMs: number;
  /** The age of the oldest record that is lost, or that no manifest lists here or in a linked topic, or 0. */
  readonly ageMs: number;
}

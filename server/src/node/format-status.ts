export interface FormatStatus {
  /** What may be stored. */
  readonly current: number;
  /** The highest format that this node knows. */
  readonly highest: number;
  /** The nodes that must start on a release with that format before the format rises. */
  readonly waitsFor: readonly number[];
}

/** As `status` and `cluster status` show it. */
export function formatText({ current, highest, waitsFor }: FormatStatus): string {
  if (waitsFor.length === 0) return `${current}`;
  const nodes = waitsFor.length === 1 ? `node ${waitsFor[0]} has` : `nodes ${waitsFor.join(', ')} have`;
  return `${current}, and ${highest} once ${nodes} been upgraded`;
}

import type { FormatStatus } from './node-format.ts';

/** As `status` and `cluster status` show it. */
export function formatText({ current, highest, waitsFor }: FormatStatus): string {
  if (waitsFor.length === 0) return `${current}`;
  const nodes = waitsFor.length === 1 ? `node ${waitsFor[0]} has` : `nodes ${waitsFor.join(', ')} have`;
  return `${current}, and ${highest} once ${nodes} been upgraded`;
}

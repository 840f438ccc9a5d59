import { lostRow, type SegmentRow } from '../../chain/chain.ts';
import type { LogView } from '../log-view.ts';

/**
 * Turns a sealed segment into an offset gap: its row becomes LOST and its offsets are never reused. The caller deletes
 * the data from the engine.
 * @returns false if the row has been replaced in the meantime
 */
export async function leaveOffsetGap(log: LogView, row: SegmentRow): Promise<boolean> {
  const changed = await log.change(() => (log.rows.includes(row) ? { puts: [lostRow(row)] } : undefined));
  if (!changed) return false;
  log.environment.counters.lostOffsets.value += row.end - row.base;
  log.environment.readers.drop(row.id);
  return true;
}

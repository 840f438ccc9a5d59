/** A shard's peak is the most offsets that it has assigned in one minute. It sizes the gap after lost history. */

export const PEAK_WINDOW_MS = 60_000;
/** A lower peak counts as this. */
export const MIN_PEAK = 250;
const GROWTH_TO_RECORD = 1.25;

/** Whether the peak justifies a write that has no other reason. Either is undefined if it was never measured. */
export function hasOutgrown(peak: number | undefined, recorded: number | undefined): boolean {
  return peak !== undefined && peak > Math.max(MIN_PEAK, GROWTH_TO_RECORD * (recorded ?? 0));
}

/** Undefined if none was measured. */
export function highestPeak(...peaks: readonly (number | undefined)[]): number | undefined {
  return peaks.reduce((highest, peak) => (peak === undefined ? highest : Math.max(highest ?? 0, peak)), undefined);
}

/** Read-only copies of another cluster's topics. Not public API. */

export type { MirrorPosition, MirrorStop, SkippedRange, SourceDetails, SourceSettings } from '../broker/mirrored.ts';
export { arrivalsOf } from '../mirror/arrivals.ts';
export { Mirrors } from '../mirror/mirrors.ts';
export { selects } from '../mirror/patterns.ts';
export { type KeptAtSource, keptBelow, type MissingOffsets } from '../mirror/source-start.ts';
export { ALL_UNCOPIED_STATE, UNCOPIED_DATA } from '../mirror/uncopied-state.ts';
export { unmarkedAborts } from '../mirror/unmarked-aborts.ts';

import type { MirrorRow, MirrorStop } from '../broker/mirrored.ts';

const RESTORED: MirrorStop = {
  cause: 'restored',
  message: 'the mirror was restored from a snapshot. Check that its source is the same, and run `mirror resume`',
};
/** Its shards may end in abort markers, at offsets where the source has records. */
const HALF_PROMOTED: MirrorStop = {
  cause: 'lost',
  message: 'the snapshot was taken during a promotion. Promote the topic by force, or delete it to copy it again',
};

/** A mirror from a snapshot is stopped. Its records may be newer than its row, so its keys are checked again. */
export function restoredMirror({ stop, promotion, acceptedGaps: _, ...kept }: MirrorRow): MirrorRow {
  return { ...kept, keyCheck: 'due', stop: promotion === undefined ? (stop ?? RESTORED) : HALF_PROMOTED };
}

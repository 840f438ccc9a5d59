/** Releases up to 0.1.3 did not mark the gaps that they left after lost history, so their sizes identify them. */

const RESTORE_OFFSET_STEP = 2 ** 20;
const RESTORE_EPOCHS = 10_000;
/** Of a takeover or `cluster recover`. No lost segment is that long. */
const LOST_COMMITS_OFFSETS = 2 ** 40;

interface Start {
  readonly base: number;
  readonly epoch: number;
}

/** Whether such a release's restore skipped the offsets before `segment`. Its manifests may have no `gapFrom`. */
export function followsRestore(before: Pick<Start, 'epoch'>, segment: Start): boolean {
  return segment.base % RESTORE_OFFSET_STEP === 0 && segment.epoch >= before.epoch + RESTORE_EPOCHS;
}

/** @param epoch the shard's */
export function isUnmarkedSkip(lost: Start & { readonly end: number }, epoch: number): boolean {
  return followsRestore(lost, { base: lost.end, epoch }) || lost.end - lost.base >= LOST_COMMITS_OFFSETS;
}

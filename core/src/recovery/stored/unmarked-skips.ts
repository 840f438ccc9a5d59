import type { SegmentRow } from '../../chain/chain.ts';
import { RESTORE_EPOCHS, RESTORE_OFFSET_STEP } from '../skips.ts';

/** Whether an earlier restore skipped the offsets before `segment`. Manifests of older releases have no `gapFrom`. */
export function followsRestore(
  before: Pick<SegmentRow, 'epoch'>,
  segment: Pick<SegmentRow, 'base' | 'epoch'>,
): boolean {
  return segment.base % RESTORE_OFFSET_STEP === 0 && segment.epoch >= before.epoch + RESTORE_EPOCHS;
}

import { type SegmentRow, segmentInfoOf } from '../../chain/chain.ts';
import type { SegmentInfo } from '../../shard.ts';
import type { LogView } from '../log-view.ts';
import { type Action, isPinned, type Pin } from '../pins.ts';
import { waitsInStore } from './deletion.ts';
import { readerOfRow } from './owed.ts';
import { pinsOn } from './pinned.ts';

export interface DescribedSegment extends SegmentInfo {
  /** The pins that keep it. Absent if there are none. */
  readonly waitsFor?: readonly string[];
}

/** Returns a function that describes the shard's segments as of now. */
export function describeSegments(log: LogView): (row: SegmentRow) => DescribedSegment {
  const pins: Partial<Record<Action, Pin[]>> = {};
  return (row) => {
    const move = log.environment.tiers.moveOf(log, row);
    const isDeleting = row.state === 'DELETING';
    // a reader, a source or an erasure may want records to go at any time, so those pins are always named
    const actions: Action[] = isDeleting ? ['delete'] : row.bytes > 0 ? ['expire', 'compact'] : [];
    if (move !== undefined) actions.push('move');
    if (row.state === 'SEALED' && row.end <= log.logStart) actions.push('unlink');
    const whole = row.state === 'OPEN' ? { ...row, end: log.committed } : row;
    const keeping = actions
      .flatMap((action) => (pins[action] ??= pinsOn(log, action)))
      .filter((pin) => isPinned([pin], whole));
    const names = new Set([...keeping.map((pin) => pin.waitsFor), ...(isDeleting ? waitsInStore(log, row) : [])]);
    const reader = readerOfRow(log, row);
    if (reader !== undefined) names.add(reader);
    return {
      ...segmentInfoOf(row, log.store.head.epoch),
      ...(move?.isLeaving && { isLeaving: true }),
      ...(names.size > 0 && { waitsFor: [...names] }),
    };
  };
}

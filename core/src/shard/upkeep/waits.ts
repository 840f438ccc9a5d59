import type { SegmentInfo } from '../../adapter.ts';
import { type SegmentRow, segmentInfoOf } from '../../chain/chain.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import type { LogView } from '../log-view.ts';
import { type Action, isPinned, type Pin } from '../pins.ts';
import { waitsInStore } from './deletion.ts';
import { pinsOn, rowsPastRetention } from './pinned.ts';

export interface DescribedSegment extends SegmentInfo {
  /** The pins against what is due to happen to it. Absent if there are none, and from earlier releases. */
  readonly waitsFor?: readonly string[];
}

/** Returns a function that describes the shard's segments as of now. */
export function describeSegments(log: LogView): (row: SegmentRow) => DescribedSegment {
  const { topic, origin, environment, logStart } = log;
  const expiredEnd = rowsPastRetention(log, origin.retention(topic), deletionTime(environment.clock)).at(-1)?.end ?? -1;
  const pins: Partial<Record<Action, Pin[]>> = {};
  return (row) => {
    const isSealed = row.state === 'SEALED';
    const move = environment.tiers.moveOf(log, row);
    const due: Action[] = row.state === 'DELETING' ? ['delete'] : move ? ['move'] : [];
    if (isSealed && row.end <= expiredEnd) due.push(row.end <= logStart ? 'unlink' : 'expire');
    if (isSealed && !row.compacted && topic.settings.cleanup !== 'delete') due.push('compact');
    const keeping = due
      .flatMap((action) => (pins[action] ??= pinsOn(log, action)))
      .filter((pin) => isPinned([pin], row));
    const names = new Set([
      ...keeping.map((pin) => pin.waitsFor),
      ...(due[0] === 'delete' ? waitsInStore(log, row) : []),
    ]);
    return {
      ...segmentInfoOf(row),
      ...(move?.isLeaving && { isLeaving: true }),
      ...(names.size > 0 && { waitsFor: [...names] }),
    };
  };
}

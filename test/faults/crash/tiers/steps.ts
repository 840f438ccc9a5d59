/** The steps of a move at which the shard's owner is killed, in the order in which a move takes them. */
import type { Breakpoint } from './breakpoints.ts';

/** The state of a segment's object in its bucket. */
export type ObjectState = 'uploading' | 'unlisted' | 'listed' | 'absent';

export interface Step extends Breakpoint {
  readonly name: string;
  readonly bucket: 'warm' | 'cold';
  /** The state in which the kill must leave the object, which shows that the step was hit. */
  readonly leaves: ObjectState;
}

/** From the journal to warm. */
export const FIRST_MOVE_STEPS: readonly Step[] = copySteps('warm');

/** From warm to cold. */
export const TIER_MOVE_STEPS: readonly Step[] = [
  ...copySteps('cold').map((step) => ({ ...step, from: 'warm' })),
  {
    name: "after cold's manifest lists the copy",
    from: 'warm',
    bucket: 'cold',
    action: 'list',
    moment: 'done',
    leaves: 'listed',
  },
  {
    name: "before warm's manifest drops the source",
    bucket: 'warm',
    action: 'unlist',
    moment: 'asked',
    leaves: 'listed',
  },
  { name: 'before the source is deleted', bucket: 'warm', action: 'unlist', moment: 'done', leaves: 'unlisted' },
  { name: 'during the deletion of the source', bucket: 'warm', action: 'DELETE', moment: 'done', leaves: 'absent' },
];

/** The node reads the copy to verify it, and then replaces the segment in the chain. */
export function afterCopy(bucket: Step['bucket']): Step {
  const name = `after the copy to ${bucket}, before the chain is replaced`;
  return { name, bucket, action: 'GET', moment: 'done', leaves: 'unlisted' };
}

/** The steps that create the copy. The first needs a segment that is large enough for a multipart upload. */
function copySteps(bucket: Step['bucket']): Step[] {
  return [
    { name: `during the copy to ${bucket}`, bucket, action: 'PART', moment: 'half', leaves: 'uploading' },
    afterCopy(bucket),
    { name: `before ${bucket}'s manifest lists the copy`, bucket, action: 'list', moment: 'asked', leaves: 'unlisted' },
  ];
}

/** A node's whole storage, and reports about it. Not public API. */

export type { InternalStorage } from '../storage/interface.ts';
export { ageOfBucket } from '../storage/layout/ages.ts';
export {
  addInstanceLayout,
  emptyInstanceLayout,
  type InstanceLayout,
  type LayoutQuery,
  type LayoutReport,
  type NextStep,
  type ShardLayout,
} from '../storage/layout/report.ts';
export { nameInMeta, type UsageContext } from '../storage/open-instance.ts';
export { servicesOf } from '../storage/services.ts';
export type { PauseRequest, PauseResponse } from '../storage/snapshot-pause.ts';
export { openInternalStorage } from '../storage/storage.ts';
export { TopicUsage } from '../storage/topic-usage.ts';

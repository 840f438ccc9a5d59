/** Rows in Meta, and the state machine that its implementations share. Not public API. */

export { combiningMeta } from '../meta/combining-meta.ts';
export { type FollowedRow, FollowedRows, type FollowedRowsOptions } from '../meta/followed-rows.ts';
export { HeadRow } from '../meta/head-row.ts';
export { checkMutation, META_LIMITS } from '../meta/port.ts';
export { RetryingMeta } from '../meta/retrying-meta.ts';
export { type RowCodec, rowCodec } from '../meta/row.ts';
export { pagesOf, rowsOf } from '../meta/rows-of.ts';
export {
  applyMeta,
  changesOfMutation,
  emptyMetaState,
  keysOfMutation,
  META_OPEN_MUTATIONS,
  MetaClientSession,
  type MetaCommit,
  type MetaLogEntry,
  type MetaOutcome,
  type MetaState,
  type SentMutation,
  settleMeta,
} from '../meta/state-machine.ts';
export { WatchHub } from '../meta/watch-hub.ts';

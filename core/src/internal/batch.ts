/** Kafka record batches and their codecs. Not public API. */

export { checkBatch, checkShape, peekShape, writeCrc } from '../batch/check.ts';
export { MAX_DECOMPRESSED_BYTES } from '../batch/codec/codec.ts';
export { DecodeYielder } from '../batch/codec/decode-yielder.ts';
export { decompressLz4 } from '../batch/codec/lz4.ts';
export { crc32cSmall } from '../batch/crc32c.ts';
export { int32At, int64At } from '../batch/fields.ts';
export {
  BATCH_HEADER_BYTES,
  BATCH_LOG_OVERHEAD,
  BATCH_MAGIC,
  CODECS,
  CRC_FROM,
  codecOf,
  hasDeleteHorizon,
  isControl,
  isLogAppendTime,
  isTransactional,
  maxTimestampOf,
  patchMaxTimestamp,
  peekAttributes,
  peekHeader,
  setInt64,
  viewOf,
  writeHeader,
} from '../batch/header.ts';
export { convertMessages } from '../batch/old-formats.ts';
export { decodeRecordsAsync } from '../batch/records.ts';
export { RecordCursor } from '../batch/records-cursor.ts';
export { encodeBatchPaced, packBatch } from '../batch/records-encode.ts';
export { splitBatch, withoutProducer, withSafeTimestamps } from '../batch/repack.ts';
export { hasSameContent, isSameBytes } from '../batch/same-content.ts';
export type { RecordTimes } from '../batch/skim-records.ts';
export { filterRecords } from '../batch/some-records.ts';
export { AbortedIndex, abortedInArchive } from '../batch/transactions/aborted.ts';
export { endingOf } from '../batch/transactions/control-batch.ts';
export {
  peekRecordTimes,
  type ValidRecords,
  validateRecords,
  validateRecordsAsync,
} from '../batch/validate.ts';
export { ValidationThreads } from '../batch/validation-threads.ts';

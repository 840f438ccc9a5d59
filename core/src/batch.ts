/** Kafka record batch v2, the one format of data on the wire, in memory, on disk and in objects. */
export { checkBatch, checkShape, forEachBatch, headerDigest, MAX_OFFSET, writeCrc } from './batch/check.ts';
export { MAX_DECOMPRESSED_BYTES } from './batch/codec/codec.ts';
export { decompressLz4 } from './batch/codec/lz4.ts';
export { int32At, int64At } from './batch/fields.ts';
export {
  BATCH_HEADER_BYTES,
  BATCH_LOG_OVERHEAD,
  BATCH_MAGIC,
  type BatchHeader,
  CODECS,
  type Codec,
  CRC_FROM,
  codecOf,
  hasDeleteHorizon,
  isControl,
  isLogAppendTime,
  isTransactional,
  NO_PRODUCER,
  nextOffset,
  patchMaxTimestamp,
  patchOffsetAndEpoch,
  patchProducer,
  readHeader,
  viewOf,
  writeHeader,
} from './batch/header.ts';
export type { RecordHeader, RecordToWrite } from './batch/record-types.ts';
export {
  type BatchFields,
  type DecodeOptions,
  decodeRecords,
  decodeRecordsAside,
  type EncodeOptions,
  encodeBatch,
  firstRecordAtOrAfter,
  packBatch,
  RecordCursor,
  type StoredRecord,
} from './batch/records.ts';
export { someRecords } from './batch/some-records.ts';
export { type RecordTimes, type ValidRecords, validateRecords, validateRecordsAside } from './batch/validate.ts';

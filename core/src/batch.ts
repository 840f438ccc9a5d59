/** Kafka record batch v2, the one format of data on the wire, in memory, on disk and in objects. */
export {
  checkBatch,
  checkShape,
  forEachBatch,
  headerDigest,
  /** @deprecated */
  MAX_OFFSET,
  writeCrc,
} from './batch/check.ts';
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
  /** @deprecated */
  CRC_FROM,
  codecOf,
  /** @deprecated */
  hasDeleteHorizon,
  isControl,
  isLogAppendTime,
  isTransactional,
  NO_PRODUCER,
  nextOffset,
  patchMaxTimestamp,
  patchOffsetAndEpoch,
  /** @deprecated */
  patchProducer,
  readHeader,
  /** @deprecated */
  viewOf,
  /** @deprecated */
  writeHeader,
} from './batch/header.ts';
export type { RecordHeader, RecordToWrite } from './batch/record-types.ts';
export {
  /** @deprecated */
  type BatchFields,
  type DecodeOptions,
  decodeRecords,
  decodeRecordsAsync,
  /** @deprecated Use `decodeRecordsAsync`. */
  decodeRecordsAsync as decodeRecordsAside,
  type EncodeOptions,
  encodeBatch,
  firstRecordAtOrAfter,
  /** @deprecated */
  packBatch,
  RecordCursor,
  type StoredRecord,
} from './batch/records.ts';
export {
  /** @deprecated */
  filterRecords as someRecords,
} from './batch/some-records.ts';
export {
  type RecordTimes,
  type ValidRecords,
  validateRecords,
  /** @deprecated */
  validateRecordsAsync as validateRecordsAside,
} from './batch/validate.ts';

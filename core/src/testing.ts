/** Deterministic test doubles for tests of core, engines and brokers. */

export { MemoryMeta } from './meta/memory-meta.ts';
export { type FaultCode, type FaultOperation, type FaultStep, READS } from './testing/fault-operations.ts';
export { type FailOptions, FaultPlan, type SharedFaults, type StepRun } from './testing/fault-plan.ts';
export type { StepFault, StepKind } from './testing/fault-steps.ts';
export { faultyFileSystem } from './testing/faulty-file-system.ts';
export { LocalNodes } from './testing/local-nodes.ts';
export { type DiskImage, RecordedDisk, type Survivors, type UnsyncedWrite } from './testing/recorded-disk.ts';
export { recordedFileSystem } from './testing/recorded-file-system.ts';
export { type RecordedCall, type RecordedEvent, RecordedLog, type SharedLog } from './testing/recorded-log.ts';
export { PAGE_BYTES, SECTOR_BYTES, SparseBytes } from './testing/recorded-pages.ts';
export { SeededRandom, VirtualClock } from './testing/virtual-clock.ts';

/** Fault injection, a virtual clock and seeded random numbers. Not public API. */

export { fakeAuthenticator, fakeAuthorizer } from '../testing/access.ts';
export { brokerContextDefaults } from '../testing/broker-context.ts';
export { ENGINE_CONTEXT_DEFAULTS } from '../testing/engine-context.ts';
export { READS } from '../testing/fault-operations.ts';
export { FaultPlan } from '../testing/fault-plan.ts';
export type { StepFault, StepKind } from '../testing/fault-steps.ts';
export { faultyFileSystem } from '../testing/faulty-file-system.ts';
export { LocalNodes } from '../testing/local-nodes.ts';
export { type DiskImage, RecordedDisk, type Survivors, type UnsyncedWrite } from '../testing/recorded-disk.ts';
export { recordedFileSystem } from '../testing/recorded-file-system.ts';
export { type RecordedCall, type RecordedEvent, RecordedLog } from '../testing/recorded-log.ts';
export { PAGE_BYTES, SECTOR_BYTES, SparseBytes } from '../testing/recorded-pages.ts';
export { SeededRandom, VirtualClock } from '../testing/virtual-clock.ts';

/** Deterministic test doubles for tests of core, engines and brokers. */

export * from './meta/memory-meta.ts';
export { type FaultCode, type FaultOperation, type FaultStep, READS } from './testing/fault-operations.ts';
export * from './testing/fault-plan.ts';
export type { StepFault, StepKind } from './testing/fault-steps.ts';
export * from './testing/faulty-file-system.ts';
export * from './testing/local-nodes.ts';
export * from './testing/recorded-disk.ts';
export * from './testing/recorded-file-system.ts';
export * from './testing/recorded-log.ts';
export * from './testing/recorded-pages.ts';
export * from './testing/virtual-clock.ts';

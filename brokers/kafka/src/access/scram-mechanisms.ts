import type { ScramMechanism } from '@robustmq/core';

/** The SCRAM mechanisms, keyed by Kafka's mechanism code. */
export const SCRAM_MECHANISMS: ReadonlyMap<number, ScramMechanism> = new Map([
  [1, 'SCRAM-SHA-256'],
  [2, 'SCRAM-SHA-512'],
]);

/**
 * The long tests that need a process to themselves, because they mock modules, or measure the memory, timers or
 * descriptors of the process, as the conformance checks do. All other long tests share workers.
 */
export const ISOLATED: readonly string[] = [
  '{conformance,create-robust-engine,engines/*}/test/**/*.long.test.ts',
  'brokers/kafka/test/mutate/mutate.long.test.ts',
  'core/test/batch/codec/codec.long.test.ts',
  'server/test/{pace,slow-metrics}.long.test.ts',
];

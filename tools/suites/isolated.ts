/**
 * The long tests that need a process to themselves, because they mock modules, or measure the memory, timers or
 * descriptors of the process, as the conformance checks do. So do tests that allocate hundreds of megabytes, because
 * each garbage collection would also visit what earlier files left in the heap. All other long tests share workers.
 */
export const ISOLATED: readonly string[] = [
  '{conformance,create-robust-engine,engines/*}/test/**/*.long.test.ts',
  'brokers/amqp/test/queue/held.long.test.ts',
  'brokers/kafka/test/mutate/mutate.long.test.ts',
  'brokers/rocketmq/test/model/group-lifetime.long.test.ts',
  'core/test/batch/codec/codec.long.test.ts',
  'server/test/{features/cost/cost-forecast,node/pace,metrics/slow-metrics}.long.test.ts',
];

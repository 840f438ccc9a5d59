/**
 * The long tests that CI runs: those of up to about 5 s of CPU time in times.json, and a few slower ones about crashes
 * and access. A new file in one of the whole folders runs in CI until it is listed as too slow.
 */
const withSuffix = (pattern: string): string => `${pattern}.long.test.ts`;

export const LONG_IN_CI: readonly string[] = [
  '{core,meta,proto,server,tables,brokers/*,engines/segment-store}/test/**/*',
  'engines/journal/test/{journal,sim/sim}',
  'engines/objects/test/{archive,copies/takeover,forgotten-commit,pack-files,year/lost-disks}',
  'test/{launcher,suites,packed/api-report}',
].map(withSuffix);

export const TOO_SLOW_FOR_CI: readonly string[] = [
  'brokers/amqp/test/failed-store',
  'brokers/amqp/test/queue/crash',
  'brokers/common/test/pipelined-appends',
  'brokers/common/test/delayed/delayed-messages',
  'brokers/common/test/keys/retained-crash',
  'brokers/common/test/schemas/registry',
  'brokers/common/test/state/{across-shards,failed-store}',
  'brokers/kafka/test/failed-store',
  'brokers/kafka/test/groups/{churn,consumer-failover,consumer-handlers,consumer-protocol}',
  'brokers/kafka/test/mirror/cluster',
  'brokers/kafka/test/produce/check-records',
  'brokers/mqtt/test/{events,failed-store,pending-messages}',
  'brokers/mqtt/test/bridges/refusals',
  'brokers/rocketmq/test/signatures',
  'brokers/rocketmq/test/model/crash',
  'core/test/archive/{partial-transactions,tier-merges}',
  'core/test/cluster/{costs,drain-and-remove,machines}',
  'core/test/sim/sim',
  'core/test/sim/cluster/{disposable,full-disks,rejoin,sim,tiers}',
  'core/test/storage/{archive-chaos,upkeep}',
  'engines/segment-store/test/{idle-segments,incomplete-log,memory-copies,memory-faults,open,reads-from-wal}',
  'engines/segment-store/test/refusals',
  'meta/test/grpc/client',
  'meta/test/raft/{dead-voter,former-cluster,member,new-addresses,older-log,open,port,restored-copy,slow-disk,strangers}',
  'meta/test/raft/wrong-mtu',
  'meta/test/raft/founding/nodes',
  'proto/test/storage',
  'server/test/{across-protocols,added-engines,archive-queues,archive-restore,archive-tiers,backlogs}',
  'server/test/{cluster-clock,cost-forecast,cost,dashboard-actions,data-safety,demo,disposable-addrs,disposable}',
  'server/test/{empty-disk,engine-removal,features,file-modes,founding,held-rules,import-mosquitto,later,limits}',
  'server/test/{liveness,mirrored-storage,mqtt-admin,node-probe,node,operations-manual,pace,process,queues}',
  'server/test/{reload-engines,restored-node,roles,schema-versions,schemas,secrets,shared-ports,table-commands}',
  'server/test/{cluster-backup,late-volumes,testing,tiered-topic,zone-traffic}',
  'server/test/amqp/{access,bridge,limits,management-users,permissions,policies,rules,v10}',
  'server/test/amqp/arguments/table',
  'server/test/hung-stores/protocols',
  'server/test/mirror/{commands,schemas}',
  'server/test/mqtt-bridges/{cluster,held,other-brokers,two-nodes}',
  'server/test/plugins/names',
  'server/test/snapshot/{concurrent-changes,verbs}',
  'server/test/stomp/broker',
  'server/test/table-stores/{bucket,deletion,lifecycle,plain-values}',
  'tables/test/{backfill,metadata,months,simulation}',
  'tables/test/parquet/encoder',
].map(withSuffix);

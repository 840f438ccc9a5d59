/** Derives the long tests that CI runs from their times in times.json. No long test needs anything installed. */
import { matchesGlob } from 'node:path';
import type { Rows } from './times.ts';

/** Wall time is not limited, because it depends on what else the machine was doing. */
const MAX_CPU_SECONDS = 5;

/** In these packages, CI runs each long file unless it is known to be too slow. So it also runs a new one. */
const SELECTED_BY_TIME = '{core,meta,proto,server,tables,brokers/*,engines/segment-store}/test/**/*.long.test.ts';

/** The files that are worth CI's time although they are slower, or belong to another package. */
const ALWAYS_IN_CI: readonly string[] = [
  // crashes and simulations
  'core/test/storage/transactions',
  'engines/journal/test/{journal,sim/sim}',
  'engines/segment-store/test/{crash,direct-power-cuts}',
  'meta/test/raft/sim/sim',
  'server/test/features/cluster/operator-cluster',
  'server/test/features/topics/start-order/*',
  'server/test/features/readers/{sessions,year}',
  // archives, snapshots and repairs
  'engines/objects/test/{archive,forgotten-commit,shared-files,snapshots/*,year/lost-disks}',
  'engines/objects/test/copies/{store-mistakes,takeover,write-once}',
  'server/test/features/snapshots/{copies,dry-run,shared-location,topic-restore}',
  'tables/test/repair',
  // access
  'server/test/{features/access/two-users/two-users,node/unexpanded-secrets}',
  'server/test/features/access/who-gets-in/who-gets-in',
  // brokers, bridges and mirrors
  'brokers/{amqp/test/queue/queue,kafka/test/mirror/obstacles,rocketmq/test/model/group-lifetime}',
  'brokers/mqtt/test/{broker,bridges/delays,bridges/held,bridges/simulation}',
  'server/test/features/{bridges/retained-exchange,mirror/left-behind}',
  'server/test/protocols/amqp/{life-cycle,queue-rules}',
  // the product as a whole
  'test/{clients/batch-cost,packaging/launcher,repository/suites}',
].map((pattern) => `${pattern}.long.test.ts`);

/** CI runs the files that match these patterns, except those from {@link tooSlowForCi}. */
export const LONG_IN_CI: readonly string[] = [SELECTED_BY_TIME, ...ALWAYS_IN_CI];

export function tooSlowForCi(times: Rows): readonly string[] {
  return Object.entries(times)
    .filter(([file, [, cpu]]) => cpu > MAX_CPU_SECONDS && matchesGlob(file, SELECTED_BY_TIME))
    .map(([file]) => file)
    .filter((file) => !ALWAYS_IN_CI.some((pattern) => matchesGlob(file, pattern)));
}

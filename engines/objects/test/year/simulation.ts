/** Weeks of three nodes with three tiers. The same seed gives the same run. */
import { SeededRandom } from '@robustmq/core/internal/testing';
import { Backup } from '../snapshots/backup.ts';
import { Checks, day } from './checks.ts';
import { YearCluster } from './cluster.ts';
import { Copies } from './copies.ts';
import { Faults } from './faults.ts';
import { Ledger } from './ledger.ts';
import { DAY, HOUR } from './skipping-clock.ts';
import { Undo } from './undo.ts';
import { FOR_COPIES, STEP_MS, Workload } from './workload.ts';

const WEEK = 7 * DAY;
/** Before the weekly checks, faults end and then writes, so that the stores can catch up with Meta. */
const NO_FAULTS_MS = 4 * HOUR;
const NO_WRITES_MS = 2 * HOUR;

/** Snapshots open every shard, so the upkeep of unopened shards is tested only without them. */
export async function simulate(seed: number, weeks: number, trace = (_line: string) => {}, hasSnapshots = false) {
  const kinds =
    seed % 2 === 0 ? ({ warm: 'files', cold: 'objects' } as const) : ({ warm: 'objects', cold: 'files' } as const);
  const cluster = new YearCluster(new SeededRandom(seed), kinds);
  const { clock } = cluster;
  const say = (what: string) => trace(`${day(clock.monotonic())}: ${what}`);
  const ledger = new Ledger();
  const workload = new Workload(cluster, ledger, say);
  const faults = new Faults(cluster, say);
  const backup = hasSnapshots ? new Backup(cluster) : undefined;
  await cluster.found(3);
  const checks = new Checks({ cluster, backup, ledger, workload, faults, say });
  await workload.start();
  const copies = backup && new Copies({ cluster, backup, faults, ledger, say });
  const undo = backup && new Undo({ cluster, backup, faults, workload, checks, say });
  if (copies) workload.beforeMistake = (...mistake) => copies.note(...mistake);
  for (const plan of copies ? FOR_COPIES : []) await workload.create(plan);
  let archived = [];
  for (let now = STEP_MS; now <= weeks * WEEK; now += STEP_MS) {
    const checksAt = Math.ceil(now / WEEK) * WEEK;
    await faults.step(checksAt - NO_FAULTS_MS);
    if (now < checksAt - NO_WRITES_MS) {
      await copies?.step();
      await undo?.step();
      await workload.operate();
      workload.write();
    }
    await clock.skipTo(now);
    await checks.hourly();
    if (now === checksAt - NO_WRITES_MS) archived = await cluster.archived();
    if (now % DAY === 0) await checks.daily();
    if (now % WEEK !== 0) continue;
    await checks.weekly(archived);
    say(JSON.stringify(checks.weeks.at(-1)));
  }
  undo?.checkCoverage(weeks);
  for (const { process } of cluster.running) process.kill();
  const acknowledged = ledger.entries.filter(({ offset }) => offset !== undefined).length / ledger.entries.length;
  const { violations, slowestErasureMs } = checks;
  return {
    violations: [...violations.values(), ...(copies?.violations ?? [])],
    weeks: checks.weeks,
    ...faults.counts,
    ...copies?.counts,
    ...undo?.counts,
    acknowledged,
    slowestErasureMs,
  };
}

/**
 * `npm run bench -- idle [--shards 100000] [--written 10000] [--topics 100] [--seconds 65] [--profile]`: the processor
 * time of three idle nodes, and the duration of `cluster status`. With `--shards 0` the cluster is empty.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { ClusterNodes } from '../../test/support/cluster-nodes.ts';
import { allowProfiles, printProfile } from '../support/profile.ts';
import { usageOf } from '../support/usage.ts';
import { writeToShards } from './shard-writes.ts';

const GOALS = { emptySecondsPerMinute: 3, percentOfCore: 10, statusMs: 1000 };
/** Lets compilation, garbage collection and checkpoints finish before the measurement. */
const SETTLE_MS = 10_000;

const { values: flags } = parseArgs({
  options: {
    shards: { type: 'string', default: '100000' },
    written: { type: 'string', default: '10000' },
    topics: { type: 'string', default: '100' },
    seconds: { type: 'string', default: '65' },
    profile: { type: 'boolean', default: false },
  },
});
const topics = Number(flags.shards) === 0 ? 0 : Number(flags.topics);
if (flags.profile) allowProfiles();
const folder = await mkdtemp(join(tmpdir(), 'robust-idle-'));
const nodes = new ClusterNodes({ folder, sets: [] });
try {
  await nodes.begin();
  await fill();
  await sleep(SETTLE_MS);
  await measureIdle();
  await measureStatus();
} finally {
  await nodes.kill();
  await rm(folder, { recursive: true });
}

async function fill(): Promise<void> {
  const shards = Math.ceil(Number(flags.shards) / topics);
  const names = Array.from({ length: topics }, (_, index) => `topic-${index}`);
  const began = performance.now();
  for (const name of names) await nodes.admin(1, 'POST', 'topics', { name, settings: { shards } });
  const created = performance.now();
  const written = Math.ceil(Number(flags.written) / topics);
  for (const name of names)
    await writeToShards(nodes, { topic: name, shards: written, living: nodes.ids, perRequest: 1000 });
  const seconds = [created - began, performance.now() - created].map((ms) => (ms / 1000).toFixed(1));
  if (topics > 0) console.log(`${topics} topics: created in ${seconds[0]} s, written in ${seconds[1]} s`);
}

async function measureIdle(): Promise<void> {
  const pids = nodes.ids.map((id) => nodes.node(id).pid);
  const seconds = Number(flags.seconds);
  const before = pids.map((pid) => usageOf(pid).seconds);
  await sleep(seconds * 1000);
  const used = pids.map((pid, at) => (usageOf(pid).seconds - (before[at] ?? 0)) / seconds);
  if (topics === 0) {
    const total = 60 * used.reduce((sum, cores) => sum + cores);
    report('idle, all nodes, s of processor a minute', [total], GOALS.emptySecondsPerMinute);
  }
  const percent = used.map((cores) => 100 * cores);
  report('idle, % of a core for each node', percent, GOALS.percentOfCore);
  console.log(`resident MB: ${pids.map((pid) => Math.round(usageOf(pid).residentBytes / 1e6)).join(', ')}`);
  if (flags.profile) await printProfile(pids, () => sleep(seconds * 1000));
}

async function measureStatus(): Promise<void> {
  for (const which of ['first', 'second']) {
    const times: number[] = [];
    for (const id of nodes.ids) {
      const began = performance.now();
      await nodes.status(id);
      times.push(performance.now() - began);
    }
    report(`cluster status, ${which} request to each node, ms`, times, GOALS.statusMs);
  }
}

function report(what: string, figures: readonly number[], goal: number): void {
  const verdict = Math.max(...figures) <= goal ? 'met' : 'MISSED';
  console.log(`${what}: ${figures.map((figure) => figure.toFixed(1)).join(', ')}; goal ${goal}: ${verdict}`);
}

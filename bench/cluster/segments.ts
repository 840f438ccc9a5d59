/**
 * `npm run bench -- segments [--nodes 50 --journals 10 --rows 100000,1000000 --seconds 60]`: what the journal's segment
 * rows cost Meta. The nodes run the real cluster member and journal upkeep in one process, on a virtual clock, with an
 * in-memory Meta and simulated disks. `--journals` of them have the role journal, and the others are brokers. With
 * `--heal`, the run continues until the dead node's replicas are rebuilt.
 *
 * All indexes share one heap: a million rows need `NODE_OPTIONS=--max-old-space-size=8000`.
 */
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { LargeCluster } from '../../engines/journal/test/large-cluster.ts';

const { values: flags } = parseArgs({
  options: {
    nodes: { type: 'string', default: '50' },
    journals: { type: 'string', default: '10' },
    rows: { type: 'string', default: '100000,1000000' },
    seconds: { type: 'string', default: '60' },
    heal: { type: 'boolean', default: false },
  },
});
/** Long enough for two maintenance rounds. */
const SETTLE_MS = 12_000;
const REPLACE_AFTER_MS = 20_000;
const seconds = Number(flags.seconds);
setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

for (const rows of flags.rows.split(',').map(Number)) await measure(rows);

async function measure(rows: number): Promise<void> {
  const cluster = await LargeCluster.found({ replaceAfterMs: REPLACE_AFTER_MS });
  const journals = Array.from({ length: Number(flags.journals) }, () => cluster.add());
  const brokers = Array.from({ length: Number(flags.nodes) - journals.length }, () =>
    cluster.add({ roles: ['broker'] }),
  );
  const start = async (...nodes: number[]): Promise<void> => {
    await cluster.start(...nodes);
    await cluster.clock.advance(SETTLE_MS);
  };
  console.log(`${rows} rows, ${journals.length} journal nodes, ${brokers.length} brokers`);
  await cluster.addSegments(rows, journals);
  console.log(`  rows written after ${Math.round(process.uptime())} s`);
  const heapBefore = heapBytes();
  const first = await cluster.count(() => start(...journals));
  const perRow = (heapBytes() - heapBefore) / journals.length / rows;
  console.log(`  start of a journal node: ${first.segmentRows / journals.length} segment rows read`);
  console.log(`  memory of a journal node: ${perRow.toFixed(0)} bytes per row`);
  const joined = await cluster.count(() => start(...brokers));
  console.log(`  start of the brokers: ${joined.segmentRows} segment rows read (target 0)`);

  const idle = await cluster.count(() => cluster.clock.advance(seconds * 1000));
  const rate = (count: number): string => (count / seconds).toFixed(1);
  console.log(
    `  idle, per second: ${rate(idle.reads)} reads of ${rate(idle.rows)} rows, ${rate(idle.commits)} commits, ${rate(idle.segmentRows)} segment rows (target: the same at every size)`,
  );

  const status = await cluster.count(() => cluster.status(1));
  console.log(`  cluster status: ${status.segmentRows} segment rows read`);

  const dead = journals.length;
  const lost = cluster.machines.get(dead).disk.copies.size;
  cluster.kill(dead);
  const death = await cluster.count(() => cluster.clock.advance(SETTLE_MS));
  console.log(`  death of a node with ${lost} replicas, until it is replaced: ${death.segmentRows} segment rows read`);
  if (flags.heal) await heal(cluster, lost);
  for (const node of [...journals, ...brokers]) cluster.kill(node);
}

async function heal(cluster: LargeCluster, lost: number): Promise<void> {
  const lacking = (): number => cluster.metric(1, 'robust_journal_lacking_segments');
  let tookMs = 0;
  const { segmentRows } = await cluster.count(async () => {
    await cluster.until(() => lacking() > 0);
    tookMs = await cluster.until(() => lacking() === 0, Number.POSITIVE_INFINITY);
  });
  console.log(
    `  rebuilding them: ${(segmentRows / lost).toFixed(1)} segment rows read per replica, ${tookMs / 1000} s`,
  );
}

function heapBytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

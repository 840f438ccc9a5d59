import { Moves } from '../../archive/moves/moves.ts';
import { isGap, type SegmentRow } from '../../chain/chain.ts';
import type { Pace } from '../../runtime/async/pace.ts';
import { errorToJson } from '../../runtime/errors.ts';
import type { ShardLog } from '../../shard/log.ts';
import { describeSegments } from '../../shard/upkeep/waits.ts';
import { addToAges } from './ages.ts';
import { nextStepsOf } from './next-step.ts';
import {
  addNextStep,
  emptyInstanceLayout,
  type InstanceLayout,
  type LayoutQuery,
  type LayoutReport,
  type ShardLayout,
} from './report.ts';

/** Above this many segments, adjacent ones on the same instance become one block. It also limits the blocks. */
const MAX_BLOCKS = 60;

/** Sums up shards of one topic, which the caller has tried to open. */
export async function layoutOf(logs: readonly ShardLog[], query: LayoutQuery, pace: Pace): Promise<LayoutReport> {
  const report: LayoutReport = { instances: [], shards: [], lostOffsets: 0, unavailableShards: 0 };
  for (const log of logs) {
    const { index, isOpen } = log;
    const isListed = index >= query.shards.start && index < query.shards.end;
    if (isOpen) await pace.run(addShard(report, log, query.now));
    else report.unavailableShards++;
    if (isListed && isOpen) report.shards.push(await pace.run(listShard(log, query.segments)));
    else if (isListed)
      report.shards.push({
        index,
        error: log.error?.message ?? 'The shard is not open',
        blocks: [],
        segmentCount: 0,
        liveCount: 0,
      });
    const { failure } = log.part(Moves);
    if (failure !== undefined) report.failure = { to: failure.to, ...errorToJson(failure.error) };
    await pace.turn();
  }
  return report;
}

function* addShard(report: LayoutReport, log: ShardLog, now: number): Generator<undefined, void> {
  // the chain can change while this function yields, so everything is read first
  const { logStart, committed, open, topic, environment } = log;
  const { epoch } = log.store.head;
  const rows = log.rows.concat(openRowOf(log).map((row) => ({ ...row, end: committed })));
  const copies = log.deleting.filter(({ kept }) => kept === true);
  const nextStepOf = nextStepsOf(log, now);
  const openedAt = open && now - (environment.clock.monotonic() - open.openedAt);
  const copied = new Map(copies.map(({ end }) => [end, 0]));
  let previousAt: number | undefined;
  for (const row of rows) {
    yield;
    const offsets = Math.max(0, row.end - Math.max(row.base, logStart));
    if (row.state === 'LOST' && !isGap(row, epoch)) report.lostOffsets += offsets;
    if (row.state === 'LOST' || row.bytes === 0) continue;
    // a segment's first append is not recorded; it followed the previous segment's last, by at most `segment.ms`
    const firstEndedAt = row.appendMinTs ?? row.appendMaxTs;
    const earliestAt = (row.id === open?.row.id ? openedAt : previousAt) ?? firstEndedAt;
    const beganAt = Math.min(Math.max(earliestAt, firstEndedAt - topic.settings.segment.ms), row.appendMaxTs);
    previousAt = row.appendMaxTs;
    if (copied.has(row.end)) copied.set(row.end, beganAt);
    const sum = sumFor(report, row.instance);
    sum.bytes += row.bytes;
    sum.segments++;
    sum.offsets += offsets;
    sum.start = Math.min(sum.start, Math.max(row.base, logStart));
    sum.end = Math.max(sum.end, row.end);
    sum.oldestAt = Math.min(sum.oldestAt, Math.round(beganAt));
    sum.newestAt = Math.max(sum.newestAt, row.appendMaxTs);
    addToAges(sum.ages, row.bytes, Math.max(0, now - row.appendMaxTs), Math.max(0, now - beganAt));
    const step = nextStepOf(row);
    if (step !== undefined) addNextStep(sum.next, { ...step, segments: 1, bytes: row.bytes });
  }
  for (const { instance, bytes, end, appendMaxTs } of copies) {
    yield;
    const sum = sumFor(report, instance);
    const beganAt = Math.min(copied.get(end) || appendMaxTs, appendMaxTs);
    sum.copyBytes += bytes;
    addToAges(sum.copyAges, bytes, Math.max(0, now - appendMaxTs), Math.max(0, now - beganAt));
  }
}

function* listShard(log: ShardLog, page: LayoutQuery['segments']): Generator<undefined, ShardLayout> {
  const { index, logStart: start, committed: end } = log;
  const live = log.rows.concat(openRowOf(log));
  const all = log.deleting.concat(live);
  const segments = index === page.shard ? all.reverse().slice(page.skip, page.skip + page.limit) : undefined;
  const error = log.unavailable?.message;
  const blocks: { instance: string; bytes: number }[] = [];
  let liveCount = 0;
  for (const { instance, bytes, state } of live) {
    yield;
    if (state === 'LOST') continue;
    if (bytes > 0) liveCount++;
    const last = blocks.at(-1);
    const joins = live.length > MAX_BLOCKS && (last?.instance === instance || blocks.length === MAX_BLOCKS);
    if (joins && last !== undefined) last.bytes += bytes;
    else blocks.push({ instance, bytes });
  }
  const listed = segments && { segments: segments.map(describeSegments(log)) };
  return { index, start, end, error, blocks, segmentCount: all.length, liveCount, ...listed };
}

function openRowOf({ open }: ShardLog): SegmentRow[] {
  return open === undefined ? [] : [{ ...open.row, bytes: open.stats.bytes, appendMaxTs: open.stats.appendMaxTs }];
}

function sumFor({ instances }: LayoutReport, instance: string): InstanceLayout {
  const known = instances.find((one) => one.instance === instance);
  if (known !== undefined) return known;
  const added = emptyInstanceLayout(instance);
  instances.push(added);
  return added;
}

/**
 * Archives the shards of topics with `archive.within`. A round starts at each multiple of half that time. It seals the
 * shards that have new records and moves them together, so that they share objects. Only a shard with unarchived
 * records is registered, so an idle node has no timer.
 */
import type { SegmentRow } from '../../chain/chain.ts';
import { Lanes } from '../../runtime/async/lanes.ts';
import { Semaphore } from '../../runtime/async/semaphore.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import type { Clock, Timer } from '../../runtime/world.ts';
import type { ShardEnvironment } from '../../shard/environment.ts';
import type { ShardLog } from '../../shard/log.ts';
import { isRoundMove, Moves, type Route, tryMove } from './moves.ts';

/** The limits of the moves, and of the merges, that run together. An engine holds their data in memory. */
const MAX_BYTES: number = 64 * 1024 * 1024;
const MAX_MOVES = 256;
/** A larger move fills an upload by itself. */
const MAX_SHARED_BYTES: number = 8 * 1024 * 1024;
const SEALS_AT_ONCE = 16;
/** Seals and merges start this far apart, so that appends do not queue behind them. */
const GAP_MS = 25;
/** The gaps between seals add up to at most this fraction of `within`. */
const SEALING_FRACTION = 1 / 10;
/** A round waits this fraction of `within` for slow seals, and then again for open transactions. */
const GRACE_FRACTION = 1 / 20;
/** The time that the last move of a group gets to read its source. */
const GATHER_MS = 250;
/** A timer that fires early must not start the same round twice. */
const TIMER_SLACK_MS = 50;
const FINISH_POLL_MS = 100;

export class Rounds {
  readonly lanes: Readonly<Record<'seals' | 'moves' | 'merges', Lanes<ShardLog>>>;
  readonly #environment: ShardEnvironment;
  readonly #time: { readonly clock: Clock; readonly signal: AbortSignal };
  /** The upcoming rounds, by `within`. */
  readonly #next = new Map<number, { readonly logs: Set<ShardLog>; readonly timer: Timer }>();
  /** The rounds that are sealing, by `within`. */
  readonly #sealing = new Map<number, Promise<void>>();
  /** The end offset of the segment that a round sealed last. */
  readonly #sealedTo = new WeakMap<ShardLog, number>();
  readonly #mergeStarts = new Semaphore(1);

  constructor(environment: ShardEnvironment, signal: AbortSignal) {
    const { clock, logger } = environment;
    this.#environment = environment;
    this.#time = { clock, signal };
    this.lanes = {
      seals: new Lanes({ name: 'seals', atOnce: SEALS_AT_ONCE, clock, logger }),
      moves: new Lanes({ name: 'rounds', atOnce: MAX_MOVES, maxBytes: MAX_BYTES, clock, logger }),
      merges: new Lanes({ name: 'merges', atOnce: MAX_MOVES, maxBytes: MAX_BYTES, clock, logger }),
    };
    signal.addEventListener('abort', () => {
      for (const { timer } of this.#next.values()) timer.cancel();
    });
  }

  /** Registers the shard for the next round, if it needs one. */
  add(log: ShardLog): void {
    const { within } = log.topic.settings.archive;
    const { clock, signal } = this.#time;
    if (within === undefined || signal.aborted || log.phase === 'stopped') return;
    const isWriting = log.open !== undefined || log.heldBytes > 0 || log.phase === 'rolling';
    if (!isWriting && !log.rows.some((row) => isWaiting(log, row))) return;
    let round = this.#next.get(within);
    if (round === undefined) {
      const logs = new Set<ShardLog>();
      const delayMs = within / 2 - ((clock.wall() + TIMER_SLACK_MS) % (within / 2)) + TIMER_SLACK_MS;
      round = { logs, timer: clock.timer(delayMs, () => void this.#run(within, [...logs].sort(byShard))) };
      this.#next.set(within, round);
    }
    round.logs.add(log);
  }

  /** Queues a move into the first tier, or a merge within it. @returns false for any other route */
  plan(log: ShardLog, route: Route): boolean {
    const { settings } = log.topic;
    const { to, within, tiers = [] } = settings.archive;
    const isMerge = route.from === to && route.to === to;
    if (within === undefined || !(isMerge || isRoundMove(route, settings))) return false;
    const bytes = log.part(Moves).bytesOf(route);
    if (bytes === undefined) return true;
    const isLarge = bytes >= MAX_SHARED_BYTES;
    const sharing = {
      // an object is deleted only with its last segment, so its segments should leave the tier at the same time
      group: JSON.stringify([isMerge, within, settings.cleanup, settings.retention, tiers[0]?.after]),
      gather: async (): Promise<void> => {
        await (isMerge ? this.#mergeStarts.run(async () => {}) : this.#sealing.get(within));
        await sleep(this.#time, GATHER_MS);
      },
    };
    const job = async (progress: () => void): Promise<void> => {
      if (isMerge) await this.#mergeStarts.run(() => sleep(this.#time, GAP_MS));
      if (this.#time.signal.aborted) return;
      // the move may have grown while it waited
      const isOutgrown = !isLarge && (log.part(Moves).bytesOf(route) ?? 0) > bytes;
      if (isOutgrown || (await tryMove(log, () => log.part(Moves).next(progress, route, sharing))))
        this.plan(log, route);
    };
    // large moves have their own lane, so that a backlog does not delay the other shards
    const lane = `${route.from} to ${to}${isLarge ? '' : ` within ${within} ms`}`;
    const weight = isLarge ? Math.floor(MAX_BYTES / this.#environment.tuning.movesAtOnce) : bytes;
    this.lanes[isMerge ? 'merges' : 'moves'].add(lane, log, job, weight);
    return true;
  }

  /** Drains the shards and archives what they have left, until the signal is aborted. A failed move is not retried. */
  async finish(logs: readonly ShardLog[]): Promise<void> {
    const drained: ShardLog[] = [];
    const drain = async (log: ShardLog): Promise<void> => {
      await log.drain().catch(() => {}); // what it has sealed can still be archived
      log.part(Moves).isLastRound = true;
      drained.push(log);
    };
    for (const log of logs) void drain(log);
    while (!this.#time.signal.aborted) {
      const due = drained.filter((log) =>
        log
          .part(Moves)
          .routes()
          .some((route) => isRoundMove(route, log.topic.settings)),
      );
      if (drained.length === logs.length && due.length === 0) return;
      for (const log of due.sort(byShard)) if (!log.copies.isRunning('round')) this.#planMove(log);
      await sleep(this.#time, FINISH_POLL_MS);
    }
  }

  async #run(within: number, logs: readonly ShardLog[]): Promise<void> {
    this.#next.delete(within);
    const sealing = this.#sealAll(within, logs);
    this.#sealing.set(within, sealing);
    await sealing;
    if (this.#sealing.get(within) === sealing) this.#sealing.delete(within);
    const undecided = logs.filter(
      (log) => log.rows.some((row) => isWaiting(log, row)) && !log.copies.isRunning('round'),
    );
    if (undecided.length === 0) return;
    await sleep(this.#time, within * GRACE_FRACTION);
    for (const log of undecided) this.#planMove(log);
  }

  async #sealAll(within: number, logs: readonly ShardLog[]): Promise<void> {
    const { clock, signal } = this.#time;
    const { seals } = this.lanes;
    const gapMs = Math.min(GAP_MS, (within * SEALING_FRACTION) / logs.length);
    let nextAt = clock.monotonic();
    for (const log of logs) {
      this.add(log);
      seals.add(log.topic.settings.engine, log, () => this.#seal(log));
      nextAt += gapMs;
      if (nextAt > clock.monotonic()) await sleep(this.#time, nextAt - clock.monotonic());
    }
    const until = nextAt + within * GRACE_FRACTION;
    while (!seals.isIdle && clock.monotonic() < until && !signal.aborted) await sleep(this.#time, GAP_MS);
  }

  async #seal(log: ShardLog): Promise<void> {
    if (log.topic.settings.archive.within === undefined) return;
    const newest = log.rows.at(-1);
    // the archive is down or a transaction is open, so sealing would only pile up small segments
    const isBehind = newest !== undefined && isWaiting(log, newest) && newest.end === this.#sealedTo.get(log);
    if (!isBehind && (await log.sealEarly())) this.#sealedTo.set(log, log.rows.at(-1)?.end ?? -1);
    this.#planMove(log);
  }

  #planMove(log: ShardLog): void {
    const { engine, archive } = log.topic.settings;
    this.plan(log, { from: engine, to: archive.to });
  }
}

function isWaiting({ topic }: ShardLog, row: SegmentRow): boolean {
  return row.state === 'SEALED' && row.instance === topic.settings.engine;
}

/** With the same order in every round, a merge finds neighboring shards in the same pieces of the objects. */
function byShard(a: ShardLog, b: ShardLog): number {
  if (a.topic.id === b.topic.id) return a.index - b.index;
  return a.topic.id < b.topic.id ? -1 : 1;
}

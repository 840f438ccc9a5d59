/**
 * Runs several engine pairs on one node. Their topics move concurrently, so each kill of the node interrupts all of the
 * moves.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '@robustmq/core';
import type { Pair, Stores } from './engines.ts';
import { Node } from './node.ts';
import { type Amount, PairRun, type TopicDescription } from './pair-run.ts';
import type { Row } from './row.ts';
import { readShardsAfterKill } from './state-after-kill.ts';

/** The number of segments stored when the move begins. */
const SEGMENTS = 14;
const SEGMENT_BYTES = 16 * 1024;
/** The number of segments written before a topic starts archiving. */
const HEAD_SEGMENTS = 3;
const MAX_KILLS = 4;
/** Generous, because the machine may be busy. */
const FILL_TIMEOUT_MS = 180_000;
const MOVE_TIMEOUT_MS = 180_000;
const LOAD_AFTER_MOVE_MS = 1000;
const POLL_INTERVAL_MS = 30;
const FILL_POLL_INTERVAL_MS = 100;
/** The maximum time between the last acknowledgement that a producer receives and the kill. */
const MAX_IGNORE_ACKS_MS = 60;

export interface GroupOptions {
  /** The engine pairs. `dataFollows` must give the same result for all of them. */
  readonly pairs: readonly Pair[];
  /** A name unique to this group, also used in the stores. */
  readonly place: string;
  /** The group's data directory. */
  readonly dir: string;
  readonly stores: Stores;
  readonly random: Random;
}

interface ArchiveStatus {
  readonly shards: readonly {
    readonly topic: string;
    readonly waiting: Amount;
    readonly archived: Amount;
    readonly moving?: object;
    readonly failed?: { readonly code: string; readonly message: string };
  }[];
}

type ShardStatus = ArchiveStatus['shards'][number];

export class Group {
  readonly #options: GroupOptions;
  readonly #data: string;
  readonly #node: Node;
  readonly #runs: readonly PairRun[];
  /** Rejects with the first background failure. */
  readonly #failure: Promise<never>;
  #fail: (error: unknown) => void = () => {};

  constructor(options: GroupOptions) {
    this.#options = options;
    this.#data = join(options.dir, 'data');
    this.#node = new Node(this.#data, join(options.dir, 'robust.yaml'));
    this.#runs = options.pairs.map((pair) => new PairRun(pair, this.#node, options.random));
    this.#failure = new Promise((_, reject) => {
      this.#fail = reject;
    });
    this.#failure.catch(() => {}); // nothing may be awaiting it any more
  }

  /** The last lines of the node's log. */
  get log(): string {
    return this.#node.log;
  }

  /** @throws the error that prevented the moves or their checks */
  async run(): Promise<Row[]> {
    try {
      return await Promise.race([this.#run(), this.#failure]);
    } finally {
      for (const run of this.#runs) run.abort();
      await this.#node.kill();
    }
  }

  kill(): Promise<void> {
    return this.#node.kill();
  }

  async #run(): Promise<Row[]> {
    await this.#configure();
    await this.#node.start();
    await Promise.all(this.#runs.map((run) => run.start(this.#fail)));
    if (this.#runs.every(({ follows }) => follows)) await this.#moveStoredData();
    else await this.#moveArchivedData();
    await sleep(LOAD_AFTER_MOVE_MS);
    await Promise.all(this.#runs.map((run) => run.finish()));
    // moved data must be as durable as its new engine declares
    await this.#crash(false);
    for (const run of this.#runs) await run.readAgain();
    await this.#node.stop();
    return Promise.all(this.#runs.map((run) => run.row()));
  }

  async #configure(): Promise<void> {
    const { pairs, stores, place, dir } = this.#options;
    const members = new Set(pairs.flatMap(({ from, to }) => [from, to]));
    const engines: Record<string, unknown> = {};
    for (const member of members) engines[member.name] = await member.settings(stores, place);
    await mkdir(this.#data, { recursive: true });
    // JSON is YAML
    const config = {
      engines,
      defaults: { segment: { bytes: SEGMENT_BYTES } },
      // all moves run at once, or a kill would hit some too early or too late
      storage: {
        movesAtOnce: pairs.length,
        maintenanceIntervalMs: 100,
        deleteGraceMs: 300,
        manifestIntervalMs: 1000,
      },
    };
    await writeFile(join(dir, 'robust.yaml'), JSON.stringify(config));
  }

  /** `topic alter --engine` moves the stored data along with the topic. */
  async #moveStoredData(): Promise<void> {
    await this.#untilEach(
      FILL_TIMEOUT_MS,
      async (run) => (await this.#countSealedSegments(run, run.pair.from.name)) >= SEGMENTS,
    );
    await Promise.all(this.#runs.map((run) => run.alter('--engine', run.pair.to.name)));
    await this.#crashDuringMoves();
    for (const run of this.#runs) {
      const behind = await this.#countSealedSegments(run, run.pair.from.name);
      if (behind > 0) throw new Error(`${run.name}: ${behind} segments remained on the old engine`);
    }
  }

  /**
   * When a topic changes to a less durable engine, only new writes go there. Stored data stays on the old engine
   * (docs/reference/features/topics.md) unless it is stored there as an archive. So this method changes the engine,
   * archives new data to the old engine, and then turns archiving off to move that data back.
   */
  async #moveArchivedData(): Promise<void> {
    const { random } = this.#options;
    await this.#untilEach(
      FILL_TIMEOUT_MS,
      async (run) => (await this.#countSealedSegments(run, run.pair.from.name)) >= HEAD_SEGMENTS,
    );
    await Promise.all(
      this.#runs.map((run) => {
        const { from, to } = run.pair;
        const archive = ['--archive-to', from.name, '--archive-after', '1s', '--keep-local', '0s'];
        return run.alter('--engine', to.name, ...archive);
      }),
    );
    const archived = async (run: PairRun) => (await this.#status()).get(run.topic)?.archived.segments ?? 0;
    const some = 2 + Math.floor(random.next() * (SEGMENTS / 2));
    await this.#untilEach(FILL_TIMEOUT_MS, async (run) => (await archived(run)) >= some);
    await this.#crash(false);
    await this.#untilEach(FILL_TIMEOUT_MS, async (run) => (await archived(run)) >= SEGMENTS);
    await Promise.all(this.#runs.map((run) => run.alter('--archive-to', 'none')));
    await this.#crashDuringMoves();
    for (const run of this.#runs) {
      const stayed = await this.#countSealedSegments(run, run.pair.from.name);
      if (stayed === 0) throw new Error(`${run.name}: data that was never archived was moved to a less durable engine`);
    }
  }

  /**
   * Kills the node at random points in the moves' progress, until each move has been interrupted or is done. Then waits
   * for the rest.
   */
  async #crashDuringMoves(): Promise<void> {
    for (let kills = 0; kills < MAX_KILLS; kills++) {
      const share = 0.15 + 0.5 * this.#options.random.next();
      await this.#until(MOVE_TIMEOUT_MS, async () => {
        await this.#pollStatus();
        const open = this.#runs.filter((run) => !run.wasInTheMiddle && run.waiting.segments > 0);
        if (open.length === 0) return true;
        const furthest = Math.max(...open.map((run) => run.movedFraction));
        return (furthest >= share && open.every((run) => run.movedFraction > 0)) || furthest >= 0.75;
      });
      if (!this.#runs.some((run) => !run.wasInTheMiddle && run.waiting.segments > 0)) break;
      await this.#crash(true);
    }
    const left = new Set(this.#runs);
    await this.#until(MOVE_TIMEOUT_MS, async () => {
      await this.#pollStatus();
      for (const run of left) {
        if (run.waiting.segments > 0) continue;
        run.done();
        left.delete(run);
      }
      return left.size === 0;
    });
  }

  async #crash(isMoving: boolean): Promise<void> {
    for (const run of this.#runs) run.beforeKill();
    await sleep(this.#options.random.next() * MAX_IGNORE_ACKS_MS);
    await this.#node.kill();
    const left = await readShardsAfterKill(
      this.#data,
      this.#runs.map(({ topicId }) => topicId),
    );
    for (const [index, shard] of left.entries()) this.#runs[index]?.recordKill(shard, isMoving);
    await this.#node.start();
    // Query each topic to open its shard, because the status omits shards that have not been used since the node
    // started.
    for (const { topic } of this.#runs) await this.#node.command('archive', 'status', topic, '--skip-check');
  }

  async #pollStatus(): Promise<void> {
    const status = await this.#status();
    for (const run of this.#runs) {
      const shard = status.get(run.topic);
      if (shard?.failed !== undefined)
        throw new Error(`${run.name}: a move failed: ${shard.failed.code}: ${shard.failed.message}`);
      run.recordWaiting(shard?.waiting ?? { segments: 0, bytes: 0 });
    }
  }

  async #status(): Promise<Map<string, ShardStatus>> {
    const { shards } = await this.#node.command<ArchiveStatus>('archive', 'status', '--skip-check');
    return new Map(shards.map((shard) => [shard.topic, shard]));
  }

  async #countSealedSegments(run: PairRun, instance: string): Promise<number> {
    const { shards } = await this.#node.command<TopicDescription>('topic', 'describe', run.topic);
    return shards[0].segments.filter((segment) => segment.state === 'SEALED' && segment.instance === instance).length;
  }

  async #untilEach(ms: number, isReached: (run: PairRun) => Promise<boolean>): Promise<void> {
    const wait = async (run: PairRun): Promise<void> => {
      await this.#until(ms, () => isReached(run), run.name, FILL_POLL_INTERVAL_MS);
      run.isAhead = true;
    };
    await Promise.all(this.#runs.map(wait));
    for (const run of this.#runs) run.isAhead = false;
  }

  async #until(
    ms: number,
    isReached: () => Promise<boolean>,
    what = 'moves',
    pollMs = POLL_INTERVAL_MS,
  ): Promise<void> {
    const end = performance.now() + ms;
    while (!(await isReached())) {
      if (performance.now() > end) throw new Error(`${what}: timed out after ${ms} ms`);
      await sleep(pollMs);
    }
  }
}

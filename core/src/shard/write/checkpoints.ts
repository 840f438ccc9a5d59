import type { SegmentStats } from '../../chain/chain.ts';
import type { SegmentCheckpoint, SegmentWriter } from '../../engine.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import type { Clock } from '../../runtime/world.ts';
import type { ShardState } from '../state/shard-state.ts';
import { encodeSegmentCheckpoint } from './segment-checkpoint.ts';

/** A checkpoint is due after this many bytes. */
const CHECKPOINT_INTERVAL_BYTES = 4 * 1024 * 1024;
/** A checkpoint is also due this long after the previous one. */
const CHECKPOINT_INTERVAL_MS = 10_000;
/** Fewer bytes than this are quick to replay and need no checkpoint. */
const MIN_BYTES = 64 * 1024;
/**
 * A time-based checkpoint also requires the newly appended bytes to reach this multiple of the state's size. A large
 * state is thus stored less often, because some engines keep it in Meta.
 */
const MIN_STATE_MULTIPLE = 8;

/**
 * Stores checkpoints of an open segment if its engine supports them. Nothing waits for a checkpoint, and the next one
 * makes up for a failed one.
 */
export class Checkpoints {
  readonly #id: string;
  readonly #writer: SegmentWriter;
  readonly #clock: Clock;
  /** The segment's size at the latest checkpoint. */
  #bytes = 0;
  #madeAt: number;
  #stateBytes = 0;
  #isStoring = false;
  /** The latest checkpoint, while it waits for the writer's `checkpointDelayMs`. */
  #delayed: { latest: SegmentCheckpoint } | undefined;

  constructor(id: string, writer: SegmentWriter, clock: Clock) {
    this.#id = id;
    this.#writer = writer;
    this.#clock = clock;
    this.#madeAt = Math.floor(clock.monotonic());
  }

  /** Must be called after every commit, with the monotonic time at which the append was sent. */
  storeIfDue(at: number, state: ShardState, stats: SegmentStats, sentAt: number): void {
    const bytes = stats.bytes - this.#bytes;
    const isOverdue = sentAt - this.#madeAt >= CHECKPOINT_INTERVAL_MS;
    const minBytes = isOverdue ? Math.max(MIN_BYTES, MIN_STATE_MULTIPLE * this.#stateBytes) : CHECKPOINT_INTERVAL_BYTES;
    if (bytes < Math.min(minBytes, CHECKPOINT_INTERVAL_BYTES)) return;
    if (this.#isStoring || this.#writer.checkpoint === undefined) return;
    const now = this.#clock.monotonic();
    this.#bytes = stats.bytes;
    this.#madeAt = Math.floor(now);
    const checkpoint = encodeSegmentCheckpoint(this.#id, { at, state, stats }, deletionTime(this.#clock));
    if (checkpoint === undefined) return;
    this.#stateBytes = checkpoint.state.length;
    const { checkpointDelayMs: delayMs = 0 } = this.#writer;
    // the delays of all segments end together, so that their checkpoints can share a write
    if (delayMs > 0) this.#delay(checkpoint, delayMs - (now % delayMs));
    else this.#store(checkpoint);
  }

  #delay(checkpoint: SegmentCheckpoint, delayMs: number): void {
    if (this.#delayed !== undefined) {
      this.#delayed.latest = checkpoint;
      return;
    }
    const delayed = { latest: checkpoint };
    this.#delayed = delayed;
    this.#clock.timer(delayMs, () => {
      this.#delayed = undefined;
      // a writer that was sealed or closed meanwhile rejects it
      this.#store(delayed.latest);
    });
  }

  #store(checkpoint: SegmentCheckpoint): void {
    this.#isStoring = true;
    const done = (): void => {
      this.#isStoring = false;
    };
    this.#writer.checkpoint?.(checkpoint).then(done, done);
  }
}

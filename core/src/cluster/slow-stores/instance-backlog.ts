import { STORE_WAITS } from '../../broker/store-waits.ts';
import { Condition } from '../../runtime/async/condition.ts';
import { isStorageError } from '../../runtime/errors.ts';
import type { MemoryShare } from '../../runtime/memory.ts';
import type { Clock } from '../../runtime/world.ts';
import { hasFailedEngine } from '../../shard/read/peek.ts';
import type { Shard } from '../../shard.ts';

/** An instance may hold this many times the memory that no instance holds: 7/8 of the limit if it is the only one. */
const HELD_TO_FREE_RATIO = 7;
/** An engine's failure may not concern appends, so they are tried again after this long. */
const FAILURE_EXPIRES_MS = 300_000;

type Node = { readonly memory: MemoryShare; readonly clock: Clock };

/** By instance. */
class Backlogs extends Map<string, InstanceBacklog> {
  bytes = 0;
}

/** All brokers of a node have the same memory share. */
const byMemory = new WeakMap<MemoryShare, Backlogs>();
const newBacklogs = (): Backlogs => new Backlogs();

/** The backlog of the instance that takes the shard's appends. */
export function backlogOf(node: Node, shard: Shard): InstanceBacklog {
  const all = byMemory.getOrInsertComputed(node.memory, newBacklogs);
  const { engine } = shard.topic.settings;
  let backlog = all.get(engine);
  if (backlog === undefined) {
    backlog = new InstanceBacklog(all, node);
    all.set(engine, backlog);
  }
  return backlog;
}

/**
 * The request memory that waits for one engine instance, in all protocols. It is limited to a part of what the other
 * instances leave, so that appends to dead stores cannot use up the memory.
 */
export class InstanceBacklog {
  readonly #all: Backlogs;
  readonly #limit: number;
  readonly #clock: Clock;
  readonly #released = new Condition();
  #bytes = 0;
  #appends = 0;
  #progressAt = 0;
  /** When an append last timed out, unless one has succeeded since. */
  #failedAt = Number.NEGATIVE_INFINITY;

  constructor(all: Backlogs, { memory, clock }: Node) {
    this.#all = all;
    this.#limit = memory.limit;
    this.#clock = clock;
  }

  /** `failing`: another append to this shard would probably wait in vain. */
  state(shard: Shard): 'responding' | 'late' | 'failing' {
    const now = this.#clock.monotonic();
    if (now - this.#failedAt < FAILURE_EXPIRES_MS && hasFailedEngine(shard)) return 'failing';
    if (this.#appends === 0 || now - this.#progressAt < STORE_WAITS.late) return 'responding';
    return now - this.#progressAt < STORE_WAITS.failing ? 'late' : 'failing';
  }

  /** Returns `undefined` if the instance may hold more, or else a promise that resolves when to call again. */
  waitForCapacity(): Promise<void> | undefined {
    const free = this.#limit - this.#all.bytes;
    return this.#bytes === 0 || this.#bytes < HELD_TO_FREE_RATIO * free ? undefined : this.#released.wait();
  }

  add(bytes: number): void {
    if (this.#appends++ === 0) this.#progressAt = this.#clock.monotonic();
    this.#bytes += bytes;
    this.#all.bytes += bytes;
  }

  /** Call when appends have settled. @param appends how many calls of {@link add} the bytes come from */
  remove(bytes: number, error?: unknown, appends = 1): void {
    this.#appends -= appends;
    this.#bytes -= bytes;
    this.#all.bytes -= bytes;
    if (error === undefined) {
      this.#progressAt = this.#clock.monotonic();
      this.#failedAt = Number.NEGATIVE_INFINITY;
    } else if (isStorageError(error, 'TIMEOUT', 'STORE_UNAVAILABLE')) this.#failedAt = this.#clock.monotonic();
    this.#released.notifyAll();
  }
}

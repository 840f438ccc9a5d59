import { type Clock, type EngineContext, StorageError } from '@robustmq/core';
import type { Draft } from './draft.ts';
import { Health } from './health.ts';
import { atomicRows, GROUP_BYTES, GROUP_SEGMENTS, type Limits } from './limits.ts';
import type { Lane, Reads } from './table.ts';

/** The most visible rows that one operation changes: a segment's row, its marker and its state. */
const OPERATION_ROWS = 3;
/** Probes ask for as much room as was refused, but not forever, because that much may never fit. */
const REFUSAL_MS = 60_000;

/** What a segment of transaction markers or consumer state may write while the store is full. */
const ALLOWANCE_BYTES = 32 * 1024;

export interface Allowance {
  usedBytes: number;
}

interface Capacity {
  readonly limits: Limits;
  hasRoom(bytes: number): Promise<boolean>;
}

interface Needs extends Reads {
  /** An append changes only its segment's row. */
  readonly isAppend?: boolean;
  /** The size of data that is written even to a full store. */
  readonly reserveBytes?: number;
  readonly allowance?: Allowance | undefined;
  readonly isProbe?: boolean;
}

interface Operation extends Needs {
  /** @returns a function that resolves the caller's promise, to be called once the commit is durable */
  readonly run: (draft: Draft) => () => void;
  readonly reject: (error: unknown) => void;
}

/** Group commit: operations that arrive during a lane's commit share its next one. */
export class Commits {
  readonly #capacity: Capacity;
  readonly #health: Health;
  readonly #busy = new Map<Lane, { readonly queue: Operation[]; readonly done: Promise<void> }>();
  readonly #clock: Clock;
  #refused: { readonly bytes: number; readonly until: number } | undefined;
  #isClosed = false;

  constructor(ctx: EngineContext, capacity: Capacity, ownLane: Lane) {
    this.#capacity = capacity;
    this.#clock = ctx.clock;
    this.#health = new Health(ctx, () => this.submit(ownLane, this.#probeNeeds(), () => {}));
  }

  /** @returns the result of `change`, once it is durable and visible. `change` may run several times. */
  submit<T>(lane: Lane, needs: Needs, change: (draft: Draft) => T): Promise<T> {
    if (this.#isClosed) return Promise.reject(new StorageError('CLOSED', 'the engine is closed'));
    return new Promise<T>((resolve, reject) => {
      const run = (draft: Draft): (() => void) => {
        const value = change(draft);
        return () => resolve(value);
      };
      const queue = this.#busy.get(lane)?.queue ?? [];
      queue.push({ run, reject, ...needs });
      if (!this.#busy.has(lane)) this.#busy.set(lane, { queue, done: this.#drain(lane, queue) });
    });
  }

  /** Probes the store after a failed call that was not a commit. */
  checkHealth(): void {
    this.#health.suspect();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#health.close();
    await Promise.all([...this.#busy.values()].map(({ done }) => done));
  }

  #probeNeeds(): Needs {
    const { bytes = 1, until = 0 } = this.#refused ?? {};
    return { bytes: this.#clock.monotonic() < until ? bytes : 1, isProbe: true };
  }

  async #hasRoom(group: readonly Operation[], bytes: number): Promise<boolean> {
    const hasRoom = await this.#capacity.hasRoom(bytes);
    if (hasRoom) this.#refused = undefined;
    else if (!group.some(({ isProbe }) => isProbe))
      this.#refused = { bytes, until: this.#clock.monotonic() + REFUSAL_MS };
    return hasRoom;
  }

  async #drain(lane: Lane, queue: Operation[]): Promise<void> {
    do {
      // a tick runs after all promise callbacks, so the callers that were just answered join the same group
      await null;
      await new Promise((resolve) => process.nextTick(resolve));
      const { group, bytes } = takeGroup(queue, atomicRows(this.#capacity.limits));
      try {
        const hasRoom = bytes === 0 || (await this.#hasRoom(group, bytes));
        const answers = await lane.commit(group, (draft) => group.map((each) => apply(each, draft, hasRoom)));
        if (bytes > 0) this.#health.committed(hasRoom);
        for (const each of group)
          if (each.allowance) each.allowance.usedBytes = hasRoom ? 0 : each.allowance.usedBytes + (each.bytes ?? 0);
        for (const answer of answers) answer();
        // appends behind a refused one must be refused before their writer reuses the offsets
        if (!hasRoom)
          for (const each of queue.splice(0)) {
            if (!needsRoom(each)) queue.push(each);
            else each.reject(fullError());
          }
      } catch (error) {
        // operations queued in the meantime must be applied after this group, so they fail too
        for (const { reject } of [...group, ...queue.splice(0)]) reject(error);
        this.#health.suspect();
      }
    } while (queue.length > 0);
    this.#busy.delete(lane);
  }
}

function takeGroup(queue: Operation[], maxRows: number): { readonly group: Operation[]; readonly bytes: number } {
  const ids = new Set<string | undefined>();
  let [count, bytes, reserveBytes, rows] = [0, 0, 0, 0];
  for (const operation of queue) {
    if (!operation.isAppend) rows += OPERATION_ROWS;
    else if (!ids.has(operation.id)) rows++;
    if (rows > maxRows) break;
    count++;
    bytes += operation.bytes ?? 0;
    reserveBytes += operation.reserveBytes ?? 0;
    if (bytes + reserveBytes >= GROUP_BYTES || ids.add(operation.id).size >= GROUP_SEGMENTS) break;
  }
  return { group: queue.splice(0, count), bytes };
}

function needsRoom({ bytes, allowance }: Needs): boolean {
  return bytes !== undefined && (allowance === undefined || allowance.usedBytes >= ALLOWANCE_BYTES);
}

function apply(operation: Operation, draft: Draft, hasRoom: boolean): () => void {
  const { run, reject } = operation;
  if (!hasRoom && needsRoom(operation)) return () => reject(fullError());
  try {
    return run(draft);
  } catch (error) {
    return () => reject(error);
  }
}

function fullError(): StorageError {
  return new StorageError('DISK_FULL', 'the store has too little free space');
}

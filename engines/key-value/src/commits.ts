import { type EngineContext, StorageError } from '@robustmq/core';
import type { Draft } from './draft.ts';
import { Health } from './health.ts';
import type { StoreClient } from './store-client.ts';
import type { Lane, Reads } from './table.ts';

/** Limits of one commit, so that a backlog does not turn into a batch that times out. */
const GROUP_BYTES = 4 * 1024 * 1024;
const GROUP_SEGMENTS = 512;

interface Needs extends Reads {
  /** The size of the data. Omitted for operations that must succeed in a full store. */
  readonly bytes?: number;
}

interface Operation extends Needs {
  /** @returns a function that resolves the caller's promise, to be called once the commit is durable */
  readonly run: (draft: Draft) => () => void;
  readonly reject: (error: unknown) => void;
}

/** Group commit: operations that arrive during a lane's commit share its next one. */
export class Commits {
  readonly #client: StoreClient;
  readonly #health: Health;
  readonly #busy = new Map<Lane, { readonly queue: Operation[]; readonly done: Promise<void> }>();
  #isClosed = false;

  constructor(ctx: EngineContext, client: StoreClient, ownLane: Lane) {
    this.#client = client;
    this.#health = new Health(ctx, () => this.submit(ownLane, { bytes: 1 }, () => {}));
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

  async #drain(lane: Lane, queue: Operation[]): Promise<void> {
    do {
      // a tick runs after all promise callbacks, so the callers that were just answered join the same group
      await null;
      await new Promise((resolve) => process.nextTick(resolve));
      const { group, bytes } = takeGroup(queue);
      try {
        const hasRoom = bytes === 0 || (await this.#client.hasRoom(bytes));
        const answers = await lane.commit(group, (draft) => group.map((each) => apply(each, draft, hasRoom)));
        if (bytes > 0) this.#health.committed(hasRoom);
        for (const answer of answers) answer();
        // appends behind a refused one must be refused before their writer reuses the offsets
        if (!hasRoom)
          for (const each of queue.splice(0)) {
            if (each.bytes === undefined) queue.push(each);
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

function takeGroup(queue: Operation[]): { readonly group: Operation[]; readonly bytes: number } {
  const ids = new Set<string | undefined>();
  let [count, bytes] = [0, 0];
  for (const operation of queue) {
    count++;
    bytes += operation.bytes ?? 0;
    if (bytes >= GROUP_BYTES || ids.add(operation.id).size >= GROUP_SEGMENTS) break;
  }
  return { group: queue.splice(0, count), bytes };
}

function apply({ bytes, run, reject }: Operation, draft: Draft, hasRoom: boolean): () => void {
  if (bytes !== undefined && !hasRoom) return () => reject(fullError());
  try {
    return run(draft);
  } catch (error) {
    return () => reject(error);
  }
}

function fullError(): StorageError {
  return new StorageError('DISK_FULL', 'the store has too little free space');
}

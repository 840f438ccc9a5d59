import type { ShardRead } from '@robustmq/core';
import { RecordCursor } from '@robustmq/core/internal/batch';
import { Pace, sleep } from '@robustmq/core/internal/runtime';
import { followShard } from '../log/follow-shard.ts';
import { batchesIn } from '../log/records-in.ts';
import type { Arrival } from './delayed-machine.ts';
import { isMessageKey, timeOf } from './delayed-records.ts';
import type { ShardPort } from './shard-port.ts';

const POLL_INTERVAL_MS = 5;
/** How long to wait for the records hidden behind an open transaction. */
const TRANSACTION_WAIT_MS = 2000;

/** Notifies the state machine of a `__later` shard about the delayed messages that any node appends to that shard. */
export class Arrivals {
  readonly #port: ShardPort;
  #position: number;

  constructor(port: ShardPort, from: number) {
    this.#port = port;
    this.#position = from;
    void followShard(port.shard, from, port, { take: (read, at) => this.#take(read, at) });
  }

  /** Resolves when the state machine has received everything now in the log. @throws if the shard cannot be read */
  async caughtUp(): Promise<void> {
    const { shard, clock, signal } = this.#port;
    const { committed, lastStable } = await shard.offsets();
    const giveUpAt = clock.monotonic() + TRANSACTION_WAIT_MS;
    const wanted = (): number => (clock.monotonic() < giveUpAt ? committed : lastStable);
    while (this.#position < wanted() && !signal.aborted && clock.monotonic() < giveUpAt + TRANSACTION_WAIT_MS)
      await sleep(this.#port, POLL_INTERVAL_MS);
  }

  async #take(read: ShardRead, from: number): Promise<void> {
    const pace = new Pace(this.#port.clock);
    const arrivals: Arrival[] = [];
    for (const { chunk, at } of batchesIn(read, from)) {
      for (const cursor = new RecordCursor(chunk, at); cursor.next();) {
        const { key, value, offset } = cursor;
        if (offset >= from && value !== null && isMessageKey(key)) arrivals.push({ ...timeOf(value), offset });
      }
      await pace.step();
    }
    if (arrivals.length > 0) await this.#port.run({ type: 'arrived', arrivals });
    this.#position = read.next;
  }
}

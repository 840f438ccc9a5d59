import { type Reader, setReaderHolds } from '@robustmq/broker-common/internal/log';
import type { BrokerContext, Shard } from '@robustmq/core';
import type { BridgeSettings } from './settings.ts';

/** Advancing a hold is a commit to Meta. */
const INTERVAL_MS = 60_000;

type Context = Pick<BrokerContext, 'storage' | 'clock' | 'instance'>;

/** With `hold`, keeps a bridge's unsent messages beyond a retention that the operator has written. */
export class BridgeHold {
  readonly #ctx: Context;
  readonly #reader: Reader;
  readonly #holds: boolean;
  #dueAt = Number.NEGATIVE_INFINITY;
  #seen = new WeakSet<Shard>();

  constructor(ctx: Context, { name, hold = false }: BridgeSettings) {
    this.#ctx = ctx;
    this.#reader = bridgeReader(ctx.instance, name);
    this.#holds = hold;
  }

  /** Acts once a minute, and at once when there is a new shard to hold. @throws if the holds cannot be stored */
  async update(floors: ReadonlyMap<Shard, number>): Promise<void> {
    const { storage, clock } = this.#ctx;
    const isUrgent = this.#holds && [...floors.keys()].some((shard) => !this.#seen.has(shard));
    if (!isUrgent && clock.monotonic() < this.#dueAt) return;
    this.#dueAt = clock.monotonic() + INTERVAL_MS;
    await setReaderHolds(storage, this.#reader, this.#holds ? await this.#byTopic(floors) : new Map());
    this.#seen = new WeakSet(floors.keys());
  }

  /** A shard that the bridge does not read is held from its end, or entirely while that is unknown. */
  async #byTopic(floors: ReadonlyMap<Shard, number>): Promise<Map<string, number[]>> {
    const byTopic = new Map<string, number[]>();
    for (const { topic } of floors.keys()) {
      if (byTopic.has(topic.id) || topic.internal) continue;
      const from: number[] = [];
      for (const shard of this.#ctx.storage.shards(topic))
        from.push(floors.get(shard) ?? (await shard.offsets().catch(() => undefined))?.lastStable ?? 0);
      byTopic.set(topic.id, from);
    }
    return byTopic;
  }
}

export function bridgeReader(instance: string, name: string): Reader {
  return { id: `bridge:${instance}/${name}`, name: `bridge ${name}` };
}

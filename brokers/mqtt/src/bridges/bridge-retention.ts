import { type Reader, retentionWarning, setReaderHolds } from '@robustmq/broker-common/internal';
import type { BrokerContext, BrokerWarning, Shard } from '@robustmq/core';
import type { BridgeSettings } from './settings.ts';

/** Advancing a hold is a commit to Meta. */
const INTERVAL_MS = 60_000;

type Context = Pick<BrokerContext, 'storage' | 'clock' | 'logger' | 'instance'>;

/** Holds a bridge's unsent messages if it asks for that, and otherwise warns before retention overtakes it. */
export class BridgeRetention {
  warning: BrokerWarning | undefined;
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
    if (!this.#holds) this.warning = await this.#firstWarning(floors);
    await setReaderHolds(storage, this.#reader, this.#holds ? await this.#byTopic(floors) : new Map());
    this.#seen = new WeakSet(floors.keys());
  }

  async #firstWarning(floors: ReadonlyMap<Shard, number>): Promise<BrokerWarning | undefined> {
    for (const [shard, floor] of floors) {
      // an unavailable shard is reported elsewhere
      const warning = await retentionWarning(this.#reader.name, shard, floor, this.#ctx).catch(() => undefined);
      if (warning !== undefined) return warning;
    }
    return undefined;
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

/** A restore cannot notice that the last write-ahead objects of a shard are gone. Only its owner knows its end. */

import { readChains } from '../chain/read-chains.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { Meta } from '../meta/port.ts';
import { Pace } from '../runtime/async/pace.ts';
import type { Clock } from '../runtime/world.ts';
import type { Topic } from '../topic.ts';

const SHARDS_AT_ONCE = 16;

export interface EndsOptions {
  readonly engines: ReadonlyMap<string, EngineInstance>;
  readonly table: { all(): Iterable<Topic> };
  readonly meta: Meta;
  readonly clock: Clock;
  committed(topic: Topic, shard: number): Promise<number>;
}

/** By topic id and shard: the end of the records on the topic's own store; undefined if the owner cannot tell. */
export async function acknowledgedEnds(options: EndsOptions): Promise<Map<string, (number | undefined)[]>> {
  const { engines, table, meta, clock } = options;
  const ends = new Map<string, (number | undefined)[]>();
  for (const topic of [...table.all()]) {
    const { engine } = topic.settings;
    // a restore has only the listed segments of a mirror
    if (topic.mirror !== undefined || engines.get(engine)?.engine.shelf === undefined) continue;
    const chains = await readChains(meta, topic, [...Array(topic.shards).keys()]);
    const endOf = (shard: number): number | Promise<number | undefined> => {
      const own = chains.get(shard)?.filter(({ instance }) => instance === engine) ?? [];
      if (own.some(({ state }) => state === 'OPEN')) return options.committed(topic, shard).catch(() => undefined);
      return own.reduce((last, { state, end }) => (state === 'SEALED' ? Math.max(last, end) : last), 0);
    };
    ends.set(topic.id, await new Pace(clock).map(chains.keys(), endOf, SHARDS_AT_ONCE));
  }
  return ends;
}

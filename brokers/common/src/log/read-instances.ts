import type { Clock, Shard } from '@robustmq/core';
import { NO_ARCHIVE } from '@robustmq/core';
import { instanceAt, isRemote, peekAtOwner, STORE_WAITS, settlesWithin } from '@robustmq/core/internal';

/** How long an owner's answer is reused, so that polling an idle shard makes few calls. */
const KEEP_MS = 5000;

interface Position {
  readonly shard: Shard;
  readonly from: number;
}

interface Lookup {
  readonly from: number;
  readonly until: number;
  readonly instance: Promise<string>;
}

const lookups = new WeakMap<Shard, Lookup>();

/** Adds the instance that a read from each position would wait for. Only a shard's owner knows what it has archived. */
export async function withInstances<T extends Position>(
  clock: Clock,
  positions: readonly T[],
): Promise<(T & { instance: string })[]> {
  const found = positions.map((position) => ({ ...position, instance: instanceAt(position.shard, position.from) }));
  if (found.length < 2) return found;
  await Promise.all(
    found
      .filter(({ shard }) => shard.topic.settings.archive.to !== NO_ARCHIVE && isRemote(shard))
      .map(async (position) => {
        position.instance = await lookUp(clock, position);
      }),
  );
  return found;
}

function lookUp(clock: Clock, { shard, from }: Position): Promise<string> {
  const known = lookups.get(shard);
  if (known?.from === from && clock.monotonic() < known.until) return known.instance;
  const instance = askOwner(clock, shard, from);
  lookups.set(shard, { from, until: clock.monotonic() + KEEP_MS, instance });
  return instance;
}

async function askOwner(clock: Clock, shard: Shard, from: number): Promise<string> {
  const peeked = peekAtOwner(shard, from);
  const answer = (await settlesWithin(clock, STORE_WAITS.poll, peeked)) ? await peeked : undefined;
  return answer?.instance ?? shard.topic.settings.engine;
}

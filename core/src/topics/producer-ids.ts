import type { Meta, MetaEntry } from '../meta/port.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { StorageError } from '../runtime/errors.ts';
import type { Random } from '../runtime/world.ts';

/** The number of ids reserved in Meta at a time. */
const BLOCK_SIZE = 1000;
const KEY = 'producer-ids';
const MAX_TRIES = 20;
/** Exists once the cluster has moved to a range of its own. */
const OWN_RANGE_KEY = 'producer-id-range';
/** Far above the ids of clusters that count from 0, also after many restores, and far below 2^53. */
export const MIN_JUMP: number = 2 ** 44;
const RANDOM_JUMP = 2 ** 46;

const nextCodec: RowCodec<{ next: number }> = rowCodec('P', 1, ({ next }) => {
  if (typeof next !== 'number' || !Number.isSafeInteger(next)) throw new Error('next is not a whole number');
  return { next };
});

/**
 * Skips `count` ids, since some may have been issued that this Meta does not know about.
 * @param needsOwnRange nothing says how far the lost counter was, so this one moves to a random range, once
 */
export async function skipProducerIds(meta: Meta, random: Random, count: number, needsOwnRange = false): Promise<void> {
  const known = nextIdOf(await meta.get(KEY));
  const next = known + count + (needsOwnRange && known < MIN_JUMP ? randomJump(random) : 0);
  await meta.commit({ id: random.uuid(), puts: [{ key: KEY, value: nextCodec.encode({ next }) }] });
}

/**
 * Allocates producer ids that are unique in the cluster. Each node reserves them in blocks, and the unused rest of a
 * block is never issued.
 *
 * A producer keeps its id when it moves here from a mirror's source, so a cluster with sources jumps ahead once. The
 * distance is random, because the source may have jumped too.
 */
export class ProducerIds {
  readonly #meta: Meta;
  readonly #random: Random;
  readonly #hasSources: () => boolean;
  #isInOwnRange = false;
  #next = 0;
  #end = 0;
  #reserving: Promise<void> | undefined;

  constructor(meta: Meta, random: Random, hasSources: () => boolean = () => false) {
    this.#meta = meta;
    this.#random = random;
    this.#hasSources = hasSources;
  }

  async next(): Promise<number> {
    while (this.#next >= this.#end || this.#needsOwnRange()) {
      this.#reserving ??= this.#reserveBlock().finally(() => {
        this.#reserving = undefined;
      });
      await this.#reserving;
    }
    return this.#next++;
  }

  #needsOwnRange(): boolean {
    return !this.#isInOwnRange && this.#hasSources();
  }

  async #reserveBlock(): Promise<void> {
    for (let tries = 0; tries < MAX_TRIES; tries++) {
      const entry = await this.#meta.get(KEY);
      const needsOwnRange = this.#needsOwnRange();
      const jumps = needsOwnRange && (await this.#meta.get(OWN_RANGE_KEY)) === undefined;
      const first = nextIdOf(entry) + (jumps ? randomJump(this.#random) : 0);
      const result = await this.#meta.commit({
        id: this.#random.uuid(),
        guards: [{ key: KEY, revision: entry?.revision ?? 0 }],
        puts: [
          { key: KEY, value: nextCodec.encode({ next: first + BLOCK_SIZE }) },
          ...(jumps ? [{ key: OWN_RANGE_KEY, value: nextCodec.encode({ next: first }) }] : []),
        ],
      });
      if (!result.ok) continue;
      this.#isInOwnRange ||= needsOwnRange;
      this.#next = first;
      this.#end = first + BLOCK_SIZE;
      return;
    }
    throw new StorageError(
      'META_UNAVAILABLE',
      'could not allocate a producer id: too many nodes are allocating at once',
      {
        outcome: 'none',
      },
    );
  }
}

function nextIdOf(entry: MetaEntry | undefined): number {
  return entry === undefined ? 0 : nextCodec.decode(entry.value, KEY).next;
}

function randomJump(random: Random): number {
  return MIN_JUMP + Math.floor(random.next() * RANDOM_JUMP);
}

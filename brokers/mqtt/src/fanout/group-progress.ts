/**
 * What a shared subscription has consumed, stored in Meta as `shared/<hash>`. The members' sessions say where the group
 * resumes, and this row says what it skips from there. An outdated or missing row therefore causes duplicates, never a
 * loss. Snapshots must leave these rows out (core/src/snapshot/meta-rows.ts).
 */

import { digestOf } from '@robustmq/broker-common/internal/access';
import { findShard, shardKey } from '@robustmq/broker-common/internal/log';
import type { Clock, Logger, Meta, MetaEntry, Random, Shard, StorageAdapter } from '@robustmq/core';
import { rowCodec, rowsOf } from '@robustmq/core/internal/meta';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { type OffsetRange, OffsetRanges } from './offset-ranges.ts';

const PREFIX = 'shared/';
/** How long a returning member, or a stopping node, waits for Meta. */
const TIMEOUT_MS = 3000;
const MIN_LIFETIME_MS = 7 * 86_400_000;
/** Limit on a row's consumed ranges, and on its held ranges. It keeps the row below Meta's size limit. */
const MAX_RANGES = 5000;
const MAX_HOLDERS = 1000;
const MAX_CLAIM_TOKENS = 5000;
const MAX_ATTEMPTS = 5;

export interface GroupProgress {
  readonly consumed: readonly OffsetRange[];
  readonly holders: readonly Holder[];
}

/** A member that stays connected while its group moves, and the messages that it may not have acknowledged. */
export interface Holder {
  /** Identifies the last response that had messages for the member. */
  readonly receipt: string;
  readonly held: readonly OffsetRange[];
}

export interface GroupProgressOptions {
  readonly meta: Meta;
  readonly storage: Pick<StorageAdapter, 'topicById' | 'keptTopic' | 'shard'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** By {@link shardKey}. */
type StoredRanges = Record<string, (readonly [from: number, to: number])[]>;

interface Row {
  readonly consumed: StoredRanges;
  readonly holders: readonly { readonly receipt: string; readonly held: StoredRanges }[];
  /** Wall time in ms until which a member may return. */
  readonly expiresAt: number;
}

// only this file writes these rows
const codec = rowCodec<Row>('g', 1, (json) => json as unknown as Row);

/** No method rejects, unless it says so. */
export class GroupProgressStore {
  readonly #options: GroupProgressOptions;
  /** The last pending write of each group. */
  readonly #writing = new Map<string, Promise<boolean>>();

  constructor(options: GroupProgressOptions) {
    this.#options = options;
  }

  async load(id: string): Promise<GroupProgress | undefined> {
    const { clock, logger } = this.#options;
    const reading = this.read(id);
    try {
      if (await settlesWithin(clock, TIMEOUT_MS, reading)) return await reading;
      throw new Error('Meta did not respond');
    } catch (err) {
      logger.warn(
        { err, group: id },
        'cannot read the progress of a shared subscription; it may repeat QoS 1 messages',
      );
      return undefined;
    }
  }

  /** Like {@link load}, but waits for Meta. @throws META_UNAVAILABLE */
  async read(id: string): Promise<GroupProgress | undefined> {
    await this.#writing.get(id);
    const found = await this.#options.meta.get(PREFIX + digestOf(id));
    return found && this.#decode(found);
  }

  /**
   * Adds to the stored progress, and keeps it for at least `keepMs`. Without that, it only updates an existing row.
   * @returns false if that failed
   */
  save(id: string, progress: GroupProgress, keepMs?: number): Promise<boolean> {
    const { logger } = this.#options;
    const writing: Promise<boolean> = Promise.resolve(this.#writing.get(id))
      .then(() => this.#write(id, progress, keepMs))
      .then(() => true)
      .catch((err) => {
        logger.warn({ err, group: id }, 'cannot store the progress of a shared subscription; it may repeat messages');
        return false;
      })
      .finally(() => this.#writing.get(id) === writing && this.#writing.delete(id));
    this.#writing.set(id, writing);
    return writing;
  }

  /** Waits a limited time for the pending writes of one group, or of all. */
  async flush(id?: string): Promise<void> {
    const pending = id === undefined ? [...this.#writing.values()] : [this.#writing.get(id)];
    await settlesWithin(this.#options.clock, TIMEOUT_MS, Promise.all(pending));
  }

  /** Reads the row of group-claims.ts. `replace` returns false if it has changed since. Both may reject. */
  async readClaims(id: string): Promise<{
    readonly progress: GroupProgress;
    readonly claimed: GroupProgress;
    replace(claimed: GroupProgress): Promise<boolean>;
  }> {
    const { meta, clock, random } = this.#options;
    const key = `${PREFIX}${digestOf(id)}.claims`;
    const [found, progress] = await Promise.all([meta.get(key), meta.get(PREFIX + digestOf(id))]);
    const replace = async ({ consumed, holders }: GroupProgress): Promise<boolean> => {
      const value = codec.encode({
        consumed: pack(consumed, MAX_RANGES),
        holders: holders.slice(-MAX_CLAIM_TOKENS).map(({ receipt }) => ({ receipt, held: {} })),
        expiresAt: clock.wall() + MIN_LIFETIME_MS,
      });
      const guards = [{ key, revision: found?.revision ?? 0 }];
      return (await meta.commit({ id: random.uuid(), guards, puts: [{ key, value }] })).ok;
    };
    return { progress: this.#decode(progress), claimed: this.#decode(found), replace };
  }

  async deleteExpired(): Promise<void> {
    const { meta, clock, random, logger } = this.#options;
    try {
      for await (const { key, value, revision } of rowsOf(meta, PREFIX))
        if (codec.decode(value, key).expiresAt <= clock.wall())
          await meta.commit({ id: random.uuid(), guards: [{ key, revision }], deletes: [key] });
    } catch (err) {
      logger.debug({ err }, 'cannot delete the expired progress of shared subscriptions now');
    }
  }

  #decode(found: MetaEntry | undefined): GroupProgress {
    if (found === undefined) return { consumed: [], holders: [] };
    const { consumed, holders } = codec.decode(found.value, found.key);
    return {
      consumed: this.#unpack(consumed),
      holders: holders.map(({ receipt, held }) => ({ receipt, held: this.#unpack(held) })),
    };
  }

  async #write(id: string, { consumed, holders }: GroupProgress, keepMs: number | undefined): Promise<void> {
    const { meta, clock, random } = this.#options;
    const key = PREFIX + digestOf(id);
    const keepUntil = keepMs === undefined ? 0 : clock.wall() + Math.max(keepMs, MIN_LIFETIME_MS);
    const kept = holders.filter(({ held }) => held.length > 0).slice(0, MAX_HOLDERS);
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const found = await meta.get(key);
      const before = found && codec.decode(found.value, key);
      const expiresAt = Math.max(keepUntil, before?.expiresAt ?? 0);
      if (expiresAt <= clock.wall()) return;
      const value = codec.encode({
        consumed: pack([...consumed, ...this.#unpack(before?.consumed ?? {})], MAX_RANGES),
        holders: kept.map(({ receipt, held }) => ({ receipt, held: pack(held, MAX_RANGES / kept.length) })),
        expiresAt,
      });
      const guards = [{ key, revision: found?.revision ?? 0 }];
      if ((await meta.commit({ id: random.uuid(), guards, puts: [{ key, value }] })).ok) return;
    }
    throw new Error('other nodes keep changing it');
  }

  /** Omits topics that are gone for good. */
  #unpack(stored: StoredRanges): OffsetRange[] {
    return Object.entries(stored).flatMap(([key, ranges]) => {
      const shard = this.#shardOf(key);
      return shard === undefined ? [] : ranges.map(([from, to]) => ({ shard, from, to }));
    });
  }

  #shardOf(key: string): Shard | undefined {
    const [topicId = '', index] = key.split('/');
    return findShard(this.#options.storage, topicId, Number(index));
  }
}

/** Keeps the longest ranges. */
function pack(ranges: readonly OffsetRange[], limit: number): StoredRanges {
  const stored: StoredRanges = {};
  const longest = new OffsetRanges(ranges).list().sort((a, b) => b.to - b.from - (a.to - a.from));
  for (const { shard, from, to } of longest.slice(0, limit)) {
    const key = shardKey(shard);
    stored[key] ??= [];
    stored[key].push([from, to]);
  }
  return stored;
}

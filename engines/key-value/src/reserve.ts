import { createHash } from 'node:crypto';
import { describeError, type EngineContext, isStorageError } from '@robustmq/core';
import { PROBE_INTERVAL_MS } from './health.ts';
import { splitValue } from './limits.ts';
import { RESERVE_SIZE_KEY, RESERVE_USED_KEY, rangeOf, reserveKey } from './rows.ts';
import type { StoreClient } from './store-client.ts';

/** The reserve grows in units of this size. One is enough to seal, trim and delete segments. */
const UNIT_BYTES = 256 * 1024;
/** A store may need several times the size of a batch to process it. Redis counts the request's buffers. */
const MAX_TRIAL_FACTOR = 8;
const ROW_BYTES = 32 * 1024;
/** After this much data, a node checks that no other has released the reserve. A store with less data gets none. */
const CHECK_EVERY_BYTES = 64 * 1024;

/**
 * Filler rows that keep space for sealing and deleting, in a store that only tells that it is full by failing. The
 * client deletes them when a batch fails, and no data is written until they are back. They are larger than the next
 * batch, because a store such as Redis accepts the batch that crosses its limit and then refuses every put.
 */
export class Reserve {
  readonly #ctx: EngineContext;
  readonly #client: StoreClient;
  #isUsed: boolean | undefined;
  #units = 0;
  #uncheckedBytes = 0;
  #releases = 0;
  /** How much is known to have fit besides the reserve, since the last failure. */
  #provenUnits = Number.POSITIVE_INFINITY;
  #trialFactor = 1;
  #hasJustPassedTrial = false;
  #refused: { readonly units: number; readonly until: number } | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(ctx: EngineContext, client: StoreClient) {
    this.#ctx = ctx;
    this.#client = client;
  }

  async hasRoom(bytes: number): Promise<boolean> {
    this.#uncheckedBytes += bytes;
    this.#isUsed ??= (await this.#client.get(RESERVE_USED_KEY)) !== undefined;
    if (!this.#isUsed && this.#uncheckedBytes < CHECK_EVERY_BYTES) return true;
    return await this.fits(bytes);
  }

  /** @returns false if the store repeatedly refuses puts, and accepts deletions in between */
  fits(bytes: number): Promise<boolean> {
    const result = this.#last.then(() => this.#fits(Math.ceil(bytes / UNIT_BYTES)));
    this.#last = result.catch(() => {});
    return result;
  }

  async #fits(units: number): Promise<boolean> {
    const { clock, logger } = this.#ctx;
    if (this.#refused && units >= this.#refused.units && clock.monotonic() < this.#refused.until) return false;
    for (let isRetry = false; ; isRetry = true) {
      const { releases } = this.#client;
      try {
        await this.#fill(units);
        if (clock.monotonic() >= (this.#refused?.until ?? 0)) this.#refused = undefined;
        return true;
      } catch (error) {
        this.#units = 0;
        if (!isStorageError(error, 'IO_ERROR') || releases === this.#client.releases) throw error;
        if (!isRetry && !this.#refused) continue;
        if (!this.#refused) logger.warn({ error: describeError(error) }, 'the store accepts only deletions');
        this.#refused = { units, until: clock.monotonic() + PROBE_INTERVAL_MS / 2 };
        return false;
      }
    }
  }

  async #fill(dataUnits: number): Promise<void> {
    const client = this.#client;
    if (this.#releases !== client.releases) {
      this.#releases = client.releases;
      this.#units = 0;
      this.#provenUnits = 0;
      if (this.#hasJustPassedTrial) this.#trialFactor = Math.min(2 * this.#trialFactor, MAX_TRIAL_FACTOR);
    }
    this.#hasJustPassedTrial = false;
    const wanted = 1 + Math.min(dataUnits, Math.ceil(client.limits.maxBatchBytes / UNIT_BYTES));
    if (this.#units < wanted || this.#uncheckedBytes >= CHECK_EVERY_BYTES) {
      this.#units = Number((await client.get(RESERVE_SIZE_KEY))?.toString()) || 0;
      if (this.#isUsed) this.#uncheckedBytes = 0;
    }
    // a refused trial is harmless, while a refused append has an unknown outcome and ends its segment
    const trialUnits = dataUnits > this.#provenUnits ? dataUnits * this.#trialFactor : 0;
    if (this.#units >= wanted && trialUnits === 0) return;
    const units = Math.max(this.#units, wanted);
    for (let unit = this.#units; unit < units + trialUnits; unit++) await this.#writeUnit(unit);
    await client.batch([
      { type: 'put', key: RESERVE_USED_KEY, value: Buffer.of(1) },
      { type: 'put', key: RESERVE_SIZE_KEY, value: Buffer.from(String(units)) },
    ]);
    if (trialUnits > 0)
      await client.clear({ gte: reserveKey(units, 0), lt: rangeOf('r').lt }, UNIT_BYTES / ROW_BYTES, this.#ctx.signal);
    this.#hasJustPassedTrial = trialUnits > 0;
    this.#isUsed = true;
    this.#units = units;
    this.#provenUnits = Math.max(this.#provenUnits, dataUnits);
  }

  async #writeUnit(unit: number): Promise<void> {
    const { limits } = this.#client;
    const values = splitValue(filler(unit), { ...limits, maxValueBytes: Math.min(ROW_BYTES, limits.maxValueBytes) });
    await this.#client.batches(values.map((value, index) => ({ type: 'put', key: reserveKey(unit, index), value })));
  }
}

/** Bytes that a store cannot compress. */
function filler(seed: number): Buffer {
  return createHash('shake128', { outputLength: UNIT_BYTES }).update(String(seed)).digest();
}

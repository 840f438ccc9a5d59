import { StorageError } from '@robustmq/core';
import { lruCache } from '@robustmq/core/internal/runtime';

/** A change of a zone's offset from UTC. All in ms. */
export interface ClockChange {
  /** The first instant with the new offset. */
  readonly at: number;
  readonly before: number;
  readonly after: number;
}

const MAX_NAME_LENGTH = 64;
/** Larger than the number of IANA time zone names. */
const CACHED_ZONES = 1000;

const zones = lruCache<string, TimeZone>(CACHED_ZONES);

export class TimeZone {
  readonly #format: Intl.DateTimeFormat;
  #lastFound: ClockChange | undefined;

  private constructor(name: string) {
    this.#format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
  }

  /**
   * Returns one shared instance per name, ignoring letter case, since each takes tens of kilobytes.
   * @throws INVALID_ARGUMENT
   */
  static named(name: string): TimeZone {
    try {
      if (name.length > MAX_NAME_LENGTH) throw new RangeError();
      const key = name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
      const zone = zones.get(key) ?? new TimeZone(name);
      zones.set(key, zone);
      return zone;
    } catch {
      throw new StorageError(
        'INVALID_ARGUMENT',
        `${JSON.stringify(name.slice(0, MAX_NAME_LENGTH))} is not a known time zone`,
        {
          hint: 'Use a name such as Europe/Berlin',
        },
      );
    }
  }

  /** Finds the change between two whole seconds that are a few days apart. Without a change, both offsets are equal. */
  changeBetween(fromMs: number, toMs: number): ClockChange {
    const known = this.#lastFound;
    if (known !== undefined && fromMs < known.at && known.at <= toMs) return known;
    const [before, after] = [this.#offsetAt(fromMs), this.#offsetAt(toMs)];
    if (before === after) return { at: fromMs, before, after };
    let [low, high] = [fromMs, toMs];
    while (high - low > 1000) {
      const middle = low + Math.floor((high - low) / 2000) * 1000;
      if (this.#offsetAt(middle) === before) low = middle;
      else high = middle;
    }
    this.#lastFound = { at: high, before, after };
    return this.#lastFound;
  }

  #offsetAt(ms: number): number {
    const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(this.#format.format(ms)) ?? [];
    return (sign === '-' ? -60_000 : 60_000) * (Number(hours) * 60 + Number(minutes));
  }
}

import { type MqttError, protocolError } from '../errors.ts';
import { REASON } from './reason-codes.ts';

/**
 * CONNECT has its own limit because it arrives before authentication. Every MQTT 3.1.1 CONNECT fits: five fields of 64
 * KiB.
 */
export const MAX_CONNECT_BYTES: number = 384 * 1024;
export const MAX_USER_PROPERTIES = 4096;
/** Per SUBSCRIBE or UNSUBSCRIBE. Some clients renew all their subscriptions in one packet. */
export const MAX_FILTERS = 10_000;
/** Total over all filters of one packet. Each level of a subscription takes a few hundred bytes of memory. */
export const MAX_FILTER_LEVELS = 100_000;

/** Counts the filters of one packet. */
export class FilterCount {
  #filters = 0;
  #levels = 0;

  /** @throws MqttError if a limit is exceeded */
  add(filter: string): string {
    this.#levels++;
    for (let at = filter.indexOf('/'); at >= 0; at = filter.indexOf('/', at + 1)) this.#levels++;
    if (++this.#filters > MAX_FILTERS) throw tooMany('filters', MAX_FILTERS);
    if (this.#levels > MAX_FILTER_LEVELS) throw tooMany('topic filter levels', MAX_FILTER_LEVELS);
    return filter;
  }
}

export function tooMany(what: string, limit: number): MqttError {
  return protocolError(`more than ${limit} ${what} in one packet`, REASON.packetTooLarge);
}

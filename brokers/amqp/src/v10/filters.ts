/** A source's filter set (3.5.8). */
import type { FieldValue } from '../model/message.ts';
import { toFieldValue } from './field-values.ts';
import { entriesOf, type TypedValue, types } from './values.ts';

const STREAM_OFFSET = 'rabbitmq:stream-offset-spec';
/**
 * Filters that can be ignored: RabbitMQ's Bloom filter may let any message pass, so its receivers check each message
 * anyway.
 */
const IGNORED_FILTERS = ['rabbitmq:stream-filter', 'rabbitmq:stream-match-unfiltered'];

export interface Filters {
  streamOffset?: FieldValue;
  /** The filter set for the reply. A client treats the other filters as refused. */
  inEffect?: TypedValue;
  /** The name of an unsupported filter that would have withheld messages from the client. */
  unsupported?: string;
}

export function readFilters(filterSet: TypedValue | undefined): Filters {
  const filters: Filters = {};
  for (const [name, filter] of entriesOf(filterSet)) {
    // the descriptor gives a filter's type, but RabbitMQ's older clients put the type in the name
    const is = (type: string): boolean => filter.descriptor?.value === type || name === type;
    if (is(STREAM_OFFSET)) {
      const offset = toFieldValue(filter);
      if (offset === undefined) continue;
      filters.streamOffset = offset;
      if (!Array.isArray(filter.value)) filters.inEffect = types.Map32([types.wrap_symbol(name), filter]);
    } else if (!IGNORED_FILTERS.some(is) && filter.value !== null && filter.value !== '') filters.unsupported ??= name;
  }
  return filters;
}

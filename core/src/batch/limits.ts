/**
 * Limits on the number of records and headers. They are needed because readers of other protocols create an object for
 * each record and header, and a few compressed kilobytes can hold millions.
 */
export const MAX_RECORDS = 1_000_000;
export const MAX_HEADERS_IN_BATCH = 1_000_000;
export const MAX_HEADERS_IN_RECORD = 10_000;

/**
 * How many of a stored record's headers are decoded. A stored record can have any number. The margin is for the
 * headers that the node adds to a record at the limit, such as those of a dead letter.
 */
export function decodedHeaders(count: number): number {
  return count <= MAX_HEADERS_IN_RECORD + 1000 ? count : MAX_HEADERS_IN_RECORD;
}
